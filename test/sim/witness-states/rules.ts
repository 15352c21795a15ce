// The rules of witness-decision.ts, each with the edit that takes it out, and the scene that then shows its failure.

import { type Edits, NO_OLD_LOG, RULES } from '../raft/witness-rules.ts'
import type { SCENES } from './scenes.ts'

type Rule = readonly [scene: keyof typeof SCENES, edits: Edits]

const editsOf = (name: string): Edits => RULES[name]!.edits

export const SAFETY: Readonly<Record<string, Rule>> = {
  holder: ['both suspect each other', editsOf('holder')],
  // The check for an old copy of a disk stands behind these two, so it goes with them. Alone it is not missed here.
  'caught-up': ['both suspect each other', [...editsOf('caught-up'), NO_OLD_LOG]],
  'later-term': ['both suspect each other', editsOf('later-term')],
  'stop-first': ['both suspect each other', [[/if \(facts\.isAlone\) return false/, '']]],
  'own-vote': ['a crash with slow disks', editsOf('own-vote')],
  offer: ['A moves to another bucket', editsOf('offer')],
  settled: ['the leader is slow to apply a third voter', editsOf('settled')],
  ticket: ['a third voter leaves, and the old record is still free', editsOf('ticket')],
  'current-offer': ['a third voter leaves, and the old record is still free', editsOf('current-offer')],
  'fresh-entry': ['a third voter does not know that it was removed', [[/facts\.committed >= freshIndex/, 'true']]],
  'own-mark': ['a deletion in MinIO', [[/\(!tenure\.claim\.isMarked\)/, '(false)']]],
  'partner-mark': ['a deletion in MinIO', [[/hasMarkChanged\(facts, facts\.partner\) \? 'abandon claim' :/, '']]],
  'fresh-mark': ['a renewal that MinIO gets after a deletion', [[/ && tenure\.freshMark === .*/, '']]],
}

/** Without these no write is lost, but a member that could serve does not. */
export const LIVENESS: Readonly<Record<string, Rule>> = {
  'synced-claim': ['a crash with slow disks', editsOf('synced-claim')],
  'late-mark': ['a late write in MinIO', [[/ \|\| isAwaited\(member\)/, '']]],
}
