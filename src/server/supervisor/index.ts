export type * from './api.js'
export { startMember } from './start-member.js'
