// Takes a cluster of three, in the state `new`, through every procedure of docs/operating/lost-majority.md. The suites
// containers and hosts provide the clusters.
import type { Test } from 'tap'
import { waitFor } from '../support/wait.ts'
import { type SetUp, blocksUnder, isFor } from './recovery-page.ts'

/** A running cluster. Its methods take a member's position, and throw when a command fails. */
export interface Site {
  readonly setUp: SetUp
  /** Runs lines of the page for a member. */
  paste(member: number, lines: string): Promise<string>
  /** Runs `quorate` beside a running member. */
  quorate(member: number, args: string): Promise<string>
  /** Runs a script in the data directory of a stopped member. */
  inData(member: number, script: string): Promise<unknown>
  log(member: number): Promise<string>
  /** Restores the salvaged snapshot, if the page refers to another one for that. */
  restore?(): Promise<unknown>
}

const ALL = [0, 1, 2]
const CORRUPT = 'for file in member/wal/*.wal; do echo corrupt-corrupt-corrupt 1<>$file; done'

/** Returns the blocks of `examples` that are for this site, and that the drill has not run. */
export async function drill(t: Test, site: Site, examples: readonly string[]): Promise<string[]> {
  const left = new Set(examples.filter((text) => isFor(site.setUp, text)))
  const block =
    (heading: string, pos = 0) =>
    (member: number, before = '', edit = (lines: string) => lines): Promise<string> => {
      const lines = blocksUnder(heading, site.setUp)[pos]!
      left.delete(lines)
      return site.paste(member, before + edit(lines))
    }
  const stop = block('With the data of one member')
  const verify = block('With the data of one member', 1)
  const force = block('With the data of one member', 2)
  const removeForce = block('With the data of one member', 3)
  const giveUp = block('Give up its data')
  const empty = block('Empty a member')
  const restart = block('A damaged member')
  const rejoin = block('A lost disk')
  const salvage = block('A corrupt member without others')
  const restore = block('A corrupt member without others', 1)
  // The page refers Compose to another one for the restore.
  const logIn = block('A corrupt member without others', site.restore === undefined ? 2 : 1)

  const until = async <T>(what: string, read: () => Promise<string>, find: (text: string) => T | undefined | false) => {
    let last = ''
    const probe = async () => {
      try {
        return find((last = await read()))
      } catch (error) {
        last = String(error)
        return false
      }
    }
    return waitFor(what, probe, { intervalMs: 1000, detail: () => last.slice(-4000) })
  }
  const logs = (member: number, pattern: RegExp) =>
    until(
      String(pattern),
      () => site.log(member),
      (text) => pattern.exec(text) ?? false,
    )
  const succeeds = (member: number, args: string) =>
    until(
      args,
      () => site.quorate(member, args),
      (text) => text,
    )
  /** The check that ends each procedure. */
  const healthy = async (member: number, voters: number): Promise<void> => {
    const isWhole = (text: string): boolean => text.match(/, started, .*, false$/gm)?.length === voters
    await until(`${voters} voters`, () => site.quorate(member, 'member list'), isWhole)
    await succeeds(member, 'status')
  }
  const keysOf = async (member: number) =>
    (await succeeds(member, 'get drill/ --prefix --keys-only')).match(/(?<=^drill\/)\w+/gm)
  /** Forces `stale` although the others have the newer `key`. Returns the IDs in their refusals. */
  const forceStale = async (stale: number, key: string): Promise<Map<number, string>> => {
    const others = ALL.filter((member) => member !== stale)
    await stop(stale)
    await succeeds(others[0]!, `put drill/${key} v`)
    const ids = new Map<number, string>()
    for (const member of others) {
      const status = await succeeds(member, 'endpoint status')
      ids.set(member, status.split(', ')[1]!)
    }
    for (const member of others) await stop(member)
    await force(stale)
    for (const [member, id] of ids) {
      await rejoin(member)
      await logs(member, new RegExp(`was removed, but keeps its data.*--quorate-accept-loss=${id}`))
    }
    return ids
  }
  /** After a failure the later steps cannot run. */
  const step = async (name: string, run: (t: Test) => Promise<void>): Promise<void> => {
    if (t.passing()) await t.test(name, run)
  }

  await step('a lost majority', async (t) => {
    await succeeds(0, 'put drill/first v')
    for (const member of [1, 2]) {
      await stop(member)
      await site.inData(member, 'rm -r member')
    }
    for (const member of [1, 2]) {
      await restart(member)
      await logs(member, /"fatal".*has already been bootstrapped.*lost-majority\.md/)
    }
    for (const member of ALL) await stop(member)
    t.match(await verify(0), /^log\b.*\blastTerm\b/m)
    await force(0)
    if (site.setUp !== 'Compose') await removeForce(0)
    await healthy(0, 1)
    for (const member of [1, 2]) await rejoin(member)
    await healthy(0, 3)
    t.same(await keysOf(2), ['first'])
  })

  await step('a damaged member', async (t) => {
    await stop(0)
    await site.inData(0, CORRUPT)
    await restart(0)
    await logs(0, /rebuilt this member from the others/)
    await healthy(0, 3)
    t.same(await keysOf(0), ['first'])
  })

  await step('the cluster continues with the data of removed members', async (t) => {
    const ids = await forceStale(0, 'kept')
    await empty(0)
    for (const member of ids.keys()) await restart(member)
    await rejoin(0)
    await healthy(0, 3)
    t.same(await keysOf(0), ['first', 'kept'])
  })

  await step('removed members give up their data', async (t) => {
    for (const [member, id] of await forceStale(0, 'lost')) await giveUp(member, `id=${id}\n`)
    await healthy(0, 3)
    t.same(await keysOf(2), ['first', 'kept'])
  })

  await step('a corrupt member without others', async (t) => {
    for (const member of ALL) await stop(member)
    for (const member of [1, 2]) await site.inData(member, 'rm -r member')
    await site.inData(0, `rm member/store*/MANIFEST*; ${CORRUPT}`)
    t.match(
      await salvage(0, `trap 'echo "code $?"; exit 0' EXIT\n`),
      /^code 3$/m,
      'a code with which the page continues',
    )
    await (site.restore?.() ?? restore(0))
    await until(
      'a login',
      () => logIn(0),
      (text) => text.includes('root'),
    )
    await logIn(0, '', (lines) => lines.replace('user list', 'auth disable'))
    await succeeds(0, 'status')
    t.same(await keysOf(0), ['first', 'kept'])
  })
  return [...left]
}
