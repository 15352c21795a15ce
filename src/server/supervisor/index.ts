export type { LevelLogger, Member, MemberOptions } from './api.js'
export { startMember } from './start-member.js'
