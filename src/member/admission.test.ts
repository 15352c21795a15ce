import t from 'tap'
import { matches } from '#support/match.ts'
import { type Steps, runStepsToEnd } from '../core/mvcc/index.ts'
import type { Status } from '../env/index.ts'
import { errors, etcdserverpb } from '../proto/index.ts'
import { MetricsRegistry } from '../telemetry/metrics/index.ts'
import { Admission, type AdmissionGuards, isUnfinishedCheck } from './admission.ts'
import { storageGuards } from './own-guards.ts'

function setup(guards: AdmissionGuards) {
  const metrics = new MetricsRegistry(new Map())
  const seen = { hurried: 0, why: undefined as string | undefined, code: undefined as string | undefined }
  const store = { hurryCompaction: () => void seen.hurried++ }
  const admission = new Admission({
    guards,
    store,
    metrics,
    eventHistory: { waits: (_, why, code) => Object.assign(seen, { why, code: why && code }) },
  })
  const verdict = (): Status | undefined => {
    const found = admission.check(new etcdserverpb.InternalRaftRequest(), { kind: 'anonymous' })
    return found !== undefined && isUnfinishedCheck(found) ? runStepsToEnd(found) : found
  }
  const raised = (): string[] => String(metrics.render()).match(/^quorate_admission_.* [1-9]$/gm) ?? []
  return { admission, seen, verdict, raised }
}

function* later(status: Status | undefined): Steps<Status | undefined> {
  yield
  return status
}

t.test('the guards are asked in order, and the first refusal counts under its reason', async (t) => {
  const { noSpace, timeout, tooManyRequests } = errors
  const cases = [
    [undefined, undefined, undefined, undefined, undefined],
    [noSpace, timeout, tooManyRequests, noSpace, 'prefix_limit'],
    [undefined, timeout, tooManyRequests, timeout, 'key_index'],
    [undefined, undefined, tooManyRequests, tooManyRequests, 'apply_backlog'],
  ] as const
  for (const [byPrefix, byIndex, byBacklog, expected, reason] of cases) {
    for (const answer of [later, (status: Status | undefined) => status]) {
      const { verdict, raised } = setup({
        apply_backlog: { check: () => byBacklog },
        key_index: { check: () => answer(byIndex) },
        prefix_limit: { check: () => answer(byPrefix) },
      })
      t.equal(verdict(), expected)
      t.same(raised(), reason ? [`quorate_admission_writes_total{reason="${reason}",verdict="refuse"} 1`] : [])
    }
  }
})

t.test('a lasting refusal is reported until it ends, and a shortage hurries the compaction', async (t) => {
  const facts = { hasAlarm: false, isIndexShort: false }
  const throttle = { isActive: false, admits: () => true, tick: () => undefined }
  const space = { ...throttle, isShort: false }
  const own = storageGuards({ alarms: { has: () => facts.hasAlarm }, throttle, space })
  const { admission, seen, raised } = setup({ ...own, key_index: { isShort: () => facts.isIndexShort } })
  admission.tick()
  t.same([seen, raised()], [{ hurried: 0, why: undefined, code: undefined }, []])
  facts.hasAlarm = true
  admission.tick()
  matches(
    t,
    [seen, raised()],
    [{ hurried: 1, why: /disarm/, code: 'no-space' }, ['quorate_admission_refusing{reason="quota"} 1']],
  )
  Object.assign(facts, { hasAlarm: false, isIndexShort: true })
  space.isShort = true
  admission.tick()
  t.same([seen, raised()], [{ hurried: 3, why: undefined, code: undefined }, []])
  const full = setup({ ...own, key_index: { refusal: () => 'any words' } })
  full.admission.tick()
  t.equal(full.seen.code, 'no-memory')
})
