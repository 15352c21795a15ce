export type { LevelLogger, Member, MemberOptions } from './api.ts'
export { startMember } from './start-member.ts'
