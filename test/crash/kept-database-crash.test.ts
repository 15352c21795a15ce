// A member that keeps etcd's database, on a disk that fails or loses its power at each operation in turn. etcd can
// start after every crash, and quorate too.
//
// Runs: computing
import { seedsToRun } from '#support/base.ts'
import { DATABASE, Disk, INTERVAL_MS, KeepingMember, settled } from './kept-member.ts'

/** Takes snapshots before the first file, between refreshes and during one, and receives two. */
async function live(member: KeepingMember): Promise<void> {
  await member.write(4)
  await member.snapshotLog()
  await member.wait(1000)
  await member.write(7)
  await member.snapshotLog()
  member.clock.tick(INTERVAL_MS)
  await member.write(4)
  await member.snapshotLog()
  await member.receive(5)
  await member.write(4)
  await member.snapshotLog()
  member.clock.tick(INTERVAL_MS)
  await member.receive(3)
  await member.write(1)
  await member.stop()
}

/** Continues from the log, past a snapshot that the previous process may have begun to install. */
async function liveAgain(disk: Disk): Promise<void> {
  const member = await KeepingMember.start(disk)
  await settled()
  for (let i = 0; i < 7; i++) {
    await member.write(1)
    if (i === 3) await member.snapshotLog()
    await settled()
    const problem = await disk.etcdProblem()
    if (problem !== undefined && (await disk.fs.exists(DATABASE))) throw new Error(`after a restart: ${problem}`)
  }
  await member.stop()
  await disk.crash()
  if ((await disk.indexOf()) !== disk.acknowledged) throw new Error('the file is not current after a stop')
  const problem = await disk.etcdProblem()
  if (problem !== undefined) throw new Error(`after a stop: ${problem}`)
}

/** @throws Error with the problem */
async function check(disk: Disk, mayGiveUp: boolean): Promise<void> {
  let member: KeepingMember | undefined
  try {
    member = await KeepingMember.start(disk)
    await live(member)
  } catch (error) {
    if (!/operation \d+|has stopped/.test(String(error))) throw error
  }
  await disk.crash()
  const problem = await disk.etcdProblem()
  const isAbsent = mayGiveUp && (member?.timesGivenUp ?? 0) > 0 && !(await disk.fs.exists(DATABASE))
  if (problem !== undefined && !isAbsent) throw new Error(problem)
  await liveAgain(disk)
}

const whole = new Disk(0)
await live(await KeepingMember.start(whole))
const { operations } = whole.fs

async function problemsOf(fault: 'crashAt' | 'failAt'): Promise<string[]> {
  const problems: string[] = []
  for (const seed of seedsToRun(1)) {
    for (let at = 1; at <= operations; at++) {
      await check(new Disk(seed + at, { [fault]: at }), fault === 'failAt').catch((error: unknown) =>
        problems.push(`SEED=${seed}, operation ${at}: ${String(error)}`),
      )
    }
  }
  return problems
}

const problems = { 'a crash': await problemsOf('crashAt'), 'a failure': await problemsOf('failAt') }
// tap is loaded last: its hooks on every promise would make the runs five times slower.
const { default: t } = await import('tap')

for (const [fault, found] of Object.entries(problems)) {
  t.test(`etcd starts after ${fault} at any operation`, async (t) => {
    t.ok(operations > 300, `${operations} operations`)
    t.same(found.slice(0, 5), [], `${found.length} problems`)
  })
}
