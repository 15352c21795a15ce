export { createPeerNetwork } from './switch.ts'
