// A broken rule in a history, as reported by a checker.

export type Rule =
  | 'truth'
  | 'lost write'
  | 'wrong answer'
  | 'applied twice'
  | 'phantom'
  | 'refused write'
  | 'stale read'
  | 'future read'
  | 'real-time order'
  | 'member went back'
  | 'watch order'
  | 'watch unique'
  | 'watch atomic'
  | 'watch reliable'
  | 'watch resumable'
  | 'watch bookmark'
  | 'watch content'
  | 'watch late'
  | 'members differ'
  | 'hash'
  | 'election'
  | 'write gap'
  | 'slow write'
  | 'leader kept'
  | 'process'
  | 'recovery'

export interface Violation {
  readonly rule: Rule
  /** Description with operations, revisions, members and the expected result. */
  readonly text: string
}

export const violation = (rule: Rule, text: string): Violation => ({ rule, text })
