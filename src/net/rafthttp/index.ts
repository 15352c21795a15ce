export { createPeerNetwork } from './switch.js'
