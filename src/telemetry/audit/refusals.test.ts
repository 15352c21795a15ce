// The lines of refused calls: their size, their limit, and their count.
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { type Status, noMetrics, silentLogger } from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { errors, etcdserverpb as pb } from '../../proto/index.ts'
import { LineQueue } from './line-queue.ts'
import { ascii } from './line-writer.ts'
import { type AuditLine, AUDIT_REFUSALS_CALL } from './line.ts'
import { auditOutcomeOf } from './outcome.ts'
import { AuditRecorder } from './recorder.ts'
import { RefusalLogLimiter } from './refusals.ts'

const FILE_BYTES = 400_000
const DAY_MS = 24 * 3600_000

const put = (key: Uint8Array): pb.PutRequest => Object.assign(new pb.PutRequest(), { key })

function setUp(fileBytes = FILE_BYTES, bufferBytes = 10_000_000) {
  const clock = new HandClock()
  const output = { text: '', isFailing: false }
  const write = async (blocks: readonly Uint8Array[]): Promise<number> => {
    if (output.isFailing) throw new Error('full')
    output.text += Buffer.from(blocks[0]!).toString()
    return blocks[0]!.length
  }
  const env = { clock, logger: silentLogger, metrics: noMetrics }
  const queue = new LineQueue({ write, close: async () => undefined }, 'm', bufferBytes, env)
  const refusals = new RefusalLogLimiter(queue, fileBytes, env)
  const recorder = new AuditRecorder(
    { kinds: ['write'], prefixes: [], readPercent: 100 },
    seededRandom(),
    queue,
    refusals,
  )
  return {
    clock,
    output,
    /** The user `-` is unauthenticated. */
    call(user: string, status: Status | undefined, request: object = put(ascii('k'))): void {
      const head = ascii(`,"call":"Put","user":"${user}"`)
      recorder.record(
        { kind: 'write', head, request, isUnauthenticated: user === '-' },
        auditOutcomeOf(status),
        undefined,
        1,
        [],
      )
    },
    async lines(): Promise<AuditLine[]> {
      refusals.report()
      await queue.close()
      const texts = output.text.split('\n').slice(0, -1)
      return texts.map((text) => JSON.parse(text) as AuditLine)
    },
  }
}

const sizeOf = (lines: readonly AuditLine[]): number =>
  lines.reduce((sum, line) => sum + JSON.stringify(line).length + 1, 0)
const omittedIn = (lines: readonly AuditLine[]): number =>
  lines.reduce((sum, line) => sum + Number(line['omitted'] ?? 0), 0)

t.test('a flood stays within its share, and every call has a line or is counted', async (t) => {
  const random = seededRandom()
  const rig = setUp()
  const statuses = [errors.permissionDenied, errors.emptyKey, errors.authFailed]
  for (let i = 0; i < 5000; i++) {
    rig.call(random.pick(['-', 'ann']), random.pick(statuses), put(random.bytes(random.below(300))))
    if (i % 5 === 0) rig.call('root', undefined)
    if (i % 500 === 499) await rig.clock.advance(61_000)
  }
  const lines = await rig.lines()
  const changes = lines.filter(({ outcome }) => outcome === 'ok')
  const counts = lines.filter(({ call }) => call === AUDIT_REFUSALS_CALL)
  t.equal(changes.length, 1000)
  t.equal(lines.length - changes.length - counts.length + omittedIn(counts), 5000)
  t.ok(counts.length === 9 || counts.length === 10, 'one count a minute')
  const share = (sizeOf(lines) - sizeOf(changes)) / ((FILE_BYTES + sizeOf(changes)) / 4)
  t.ok(share > 0.9 && share < 1.05, `${share} of the allowance`)
  t.equal(rig.clock.timers, 0)
})

t.test('unauthenticated callers do not use up the lines of users, and time brings new ones', async (t) => {
  const rig = setUp()
  for (let i = 0; i < 1000; i++) rig.call('-', errors.userNameEmpty)
  rig.call('ann', errors.permissionDenied)
  await rig.clock.advance(DAY_MS)
  rig.call('-', errors.authFailed)
  matches(t, (await rig.lines()).slice(-3), [
    { user: 'ann' },
    { call: AUDIT_REFUSALS_CALL },
    { error: errors.authFailed.message },
  ])
})

t.test('timed-out writes of a logged-in user are all logged; anonymous ones may be omitted', async (t) => {
  const rig = setUp()
  for (let i = 0; i < 2000; i++) rig.call(i % 2 === 0 ? 'ann' : '-', errors.timeout)
  const lines = await rig.lines()
  t.equal(lines.filter(({ user }) => user === 'ann').length, 1000)
  t.ok(omittedIn(lines) > 500)
})

t.test('refusals leave half of the buffer to changes', async (t) => {
  const rig = setUp(1e9, 100_000)
  rig.output.isFailing = true
  for (let i = 0; i < 2000; i++) rig.call('-', errors.userNameEmpty)
  for (let i = 0; i < 200; i++) rig.call('root', undefined)
  await rig.clock.advance(1000)
  rig.output.isFailing = false
  t.equal((await rig.lines()).filter(({ outcome }) => outcome === 'ok').length, 200)
})

t.test('the line of a refusal is short, whatever its request', async (t) => {
  const rig = setUp()
  const txn = new pb.TxnRequest()
  txn.success = Array<pb.RequestOp>(50_000).fill(Object.assign(new pb.RequestOp(), { requestPut: put(ascii('k')) }))
  rig.call('-', errors.userNameEmpty, put(Buffer.alloc(1_400_000, 0xff)))
  rig.call('-', errors.tooManyOps, txn)
  const [long, many] = await rig.lines()
  t.match(long!.keys![0]!.key, /^(%FF){1024}%~1400000:[\da-f]{64}$/)
  t.equal(many!['keyCount'], 50_000)
  t.ok(sizeOf([many!]) < 17_000)
})
