// The scenes of the exhaustive check. All faults in one walk would take hours, so each scene combines a few.

import { IDS, type Member, restart } from './member.ts'
import type { Prelude, Scene } from './walk.ts'
import type { World } from './world.ts'

const STRICT = { isLenient: false, needsMarks: false }
const MINIO = { isLenient: true, needsMarks: true }

const a = ({ members }: World): Member => members[0]!
const b = ({ members }: World): Member => members[1]!
const recordOf = ({ stores }: World) => stores[0]!.record
const isAhead = (m: Member, other: Member): boolean => m.isAlone && m.committed > other.log.length

const EITHER_SERVES: Scene['reaches'] = {
  'A acknowledges a write alone': (w) => isAhead(a(w), b(w)),
  'B acknowledges a write alone': (w) => isAhead(b(w), a(w)),
}
const BACK: Scene['reaches'] = {
  'a claim is released': (w) =>
    w.left.suspicion === 0 && w.left.trust === 0 && recordOf(w)!.holder === 'free' && recordOf(w)!.term > 1,
}
const REVIVED: Scene['reaches'] = {
  'the record is free again while B serves alone': (w) => b(w).isAlone && recordOf(w)?.holder === 'free',
}

const protect = (prelude: Prelude): void => prelude.settle()

export const SCENES = {
  'a new pair': {
    store: MINIO,
    prelude: () => undefined,
    bounds: { suspicion: 1, timeout: 1 },
    reaches: { ...EITHER_SERVES, 'the record is free': (w) => recordOf(w)?.holder === 'free' },
  },
  'both suspect each other': {
    store: STRICT,
    prelude: protect,
    bounds: { suspicion: 2, trust: 1 },
    reaches: {
      ...EITHER_SERVES,
      ...BACK,
      'both claims are on their way': (w) => w.members.every(({ pending }) => pending?.step === 'claim'),
    },
  },
  'a poll or a renewal': {
    store: STRICT,
    prelude: protect,
    bounds: { suspicion: 1, trust: 1, timer: 1 },
    reaches: { ...BACK, 'a rewrite meets a claim': (w) => a(w).pending?.step === 'rewrite' && b(w).isAlone },
  },
  'a crash with slow disks': {
    store: STRICT,
    prelude: protect,
    slowDisks: ['A', 'B'],
    bounds: { suspicion: 1, crash: 1 },
    reaches: { ...EITHER_SERVES, 'a claim outlives its process': (w) => w.late.length > 0 },
  },
  'a crash in MinIO': {
    store: MINIO,
    prelude: protect,
    bounds: { suspicion: 2, crash: 1 },
    omits: /A suspects|A restarts/,
    reaches: { 'a holder claims again after a restart': (w) => b(w).isAlone && b(w).term === 3 },
  },
  'a deletion in a strict store': {
    store: STRICT,
    prelude: protect,
    bounds: { suspicion: 1, deletion: 1, timeout: 1 },
    reaches: { ...EITHER_SERVES, 'a holder has no record': (w) => b(w).isAlone && recordOf(w) === undefined },
  },
  'a deletion in MinIO': {
    store: MINIO,
    prelude: protect,
    bounds: { suspicion: 2, deletion: 1 },
    reaches: {
      ...EITHER_SERVES,
      'both claims are written': (w) => w.members.every(({ tenure }) => tenure.claim !== undefined),
    },
  },
  'a renewal that MinIO gets after a deletion': {
    store: MINIO,
    prelude(prelude) {
      prelude.settle()
      prelude.play('A is due to write', 'B suspects its partner')
      prelude.settle(/A/)
    },
    bounds: { suspicion: 1, deletion: 1 },
    reaches: REVIVED,
  },
  'a late write in MinIO': {
    store: MINIO,
    prelude: protect,
    bounds: { suspicion: 1, trust: 1, timeout: 1 },
    reaches: { ...EITHER_SERVES, ...BACK, 'a mark is late': (w) => w.late[0]?.write.kind === 'mark' },
  },
  'a late write of a second claim in MinIO': {
    store: MINIO,
    prelude: protect,
    bounds: { suspicion: 2, trust: 2, timeout: 1 },
    omits: /B suspects/,
    reaches: { 'a mark is late': (w) => w.late[0]?.write.kind === 'mark' },
  },
  'a repeated write in MinIO': {
    store: MINIO,
    prelude: protect,
    bounds: { suspicion: 1, repeat: 1, deletion: 1 },
    reaches: EITHER_SERVES,
  },
  'a follower of 0.12.0': {
    store: MINIO,
    prelude: protect,
    old: 'B',
    bounds: { suspicion: 1, trust: 1 },
    reaches: { ...EITHER_SERVES, ...BACK },
  },
  'a leader of 0.12.0': {
    store: MINIO,
    prelude: protect,
    old: 'A',
    bounds: { suspicion: 1, trust: 1 },
    reaches: { ...EITHER_SERVES, ...BACK },
  },
  'A moves to another bucket': {
    store: STRICT,
    prelude(prelude) {
      prelude.settle()
      prelude.change('A', (m) => ((m.bucket = 1), restart(m)))
      prelude.settle()
      prelude.play('A is elected by B')
    },
    bounds: { suspicion: 2 },
    reaches: {
      'A has a ticket for another record': (w) => a(w).ticket?.id !== b(w).ticket?.id,
      'B serves alone': (w) => b(w).isAlone,
    },
  },
  'a third voter is added': {
    store: STRICT,
    hasThird: true,
    prelude(prelude) {
      prelude.settle()
      prelude.play('A adds C')
    },
    bounds: { suspicion: 1, election: 1 },
    omits: /B suspects|[AC] is elected|elected by A|heartbeat to C/,
    reaches: { 'B leads three': (w) => b(w).role === 'leader' && b(w).voters === 3 },
  },
  'the leader is slow to apply a third voter': {
    store: STRICT,
    hasThird: true,
    prelude(prelude) {
      prelude.settle()
      prelude.play('A adds C', 'A replicates to B', 'A sends a heartbeat to B')
      prelude.settle(/applies|C/)
    },
    bounds: { suspicion: 1, election: 1 },
    omits: /A applies|B suspects|[AC] is elected|elected by A|A .* to C/,
    reaches: { 'B commits with C': (w) => a(w).role === 'leader' && w.acknowledged.length > a(w).log.length },
  },
  'a third voter leaves, and the old record is still free': {
    store: STRICT,
    hasThird: true,
    prelude(prelude) {
      prelude.settle()
      prelude.play('A adds C')
      prelude.settle(/ of A/)
      prelude.play('A removes C', 'A replicates to B', 'A sends a heartbeat to B')
    },
    bounds: { suspicion: 1, write: 1 },
    omits: /A suspects|heartbeat to C/,
    reaches: { 'B lacks a write': (w) => b(w).voters === 2 && w.acknowledged.length > b(w).log.length },
  },
  'a third voter does not know that it was removed': {
    store: STRICT,
    hasThird: true,
    startsWithThree: true,
    prelude(prelude) {
      prelude.settle()
      prelude.play('A removes C', 'A replicates to C', 'A replicates to B')
    },
    bounds: { suspicion: 1, election: 1 },
    omits: /B suspects|[AB] is elected|heartbeat to C/,
    reaches: {
      'C is elected': (w) => w.members[2]!.role === 'leader',
      'A serves alone': (w) => recordOf(w)?.holder === IDS.A,
    },
  },
} satisfies Record<string, Scene>
