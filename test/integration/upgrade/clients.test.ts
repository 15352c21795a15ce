// The current client delivers what the client of any release delivers, in the same programs, against quorate and etcd.
// With `SEED` or `SEEDS`, each program also runs against a released quorate or an older etcd.
//
// Runs: nightly, long
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { hasFixedSeeds, seedsToRun } from '#support/base.js'
import { matches } from '#support/match.js'
import { missingReference } from '../../support/reference-etcd.js'
import { repositoryRoot } from '../../support/repository.js'
import { LONG_REQUEST_TIMEOUT } from '../../support/server.js'
import { HANG_MS } from '../../support/wait.js'
import { type ClusterStartOptions, Workbench } from '../../support/workbench.js'
import { buildRelease, cannotBuild } from './build-release.js'
import { SHARED_STREAM_PROGRAM, type Step, randomProgram } from './client-programs.js'
import { type ClientBuild, DELIVERED, type Outcomes, runProgram } from './client-run.js'
import { RELEASES } from './releases.js'

const TODAY = 'today'
/** The last release with a stream for each watch, and the first with a shared one. */
const [SEPARATE, SHARED] = ['4626e09', 'e527203']
/** Releases whose quiet watches may never get progress. Impatience only makes them deliver less. */
const PATIENCE_MS: Readonly<Record<string, number>> = { aa2450f: 2_000, '235b9f2': 10_000, [SHARED]: 6_000 }

type ServerOptions = Omit<ClusterStartOptions, 'size'>

const QUORATE: ServerOptions = { kind: 'quorate', flags: ['--unsafe-no-fsync', ...LONG_REQUEST_TIMEOUT] }
const ETCD: ServerOptions = {
  kind: 'reference',
  flags: ['--unsafe-no-fsync', '--heartbeat-interval=100', '--election-timeout=500'],
}

/** Returns undefined for a release that is only a server. */
const clientIn = async (name: string, root: string): Promise<ClientBuild | undefined> => {
  const path = ['bundle/client/index.js', 'bundle/index.js'].map((file) => join(root, file)).find(existsSync)
  if (path === undefined) return undefined
  const { connect } = (await import(pathToFileURL(path).href)) as Pick<ClientBuild, 'connect'>
  return { name, connect, patienceMs: PATIENCE_MS[name] ?? HANG_MS }
}

/** Lists what a release has delivered and the build `name` has not. */
const regressionsOf = (name: string, outcomes: ReadonlyMap<string, Outcomes>): string[] =>
  [...outcomes.get(name)!].flatMap(([subject, outcome]) => {
    const better = [...outcomes].filter(([build, its]) => build !== TODAY && its.get(subject) === DELIVERED)
    return outcome === DELIVERED || better.length === 0 ? [] : [`${subject}: ${outcome}`]
  })

/** Starts a server for each build. The result runs a program with the builds at once, and compares them. */
const comparing = async (t: Test, builds: readonly ClientBuild[], options: ServerOptions) => {
  const workbench = new Workbench(t)
  const clusters = await Promise.all(builds.map(() => workbench.startCluster({ ...options, size: 1 })))
  return async (title: string, steps: readonly Step[], chosen = builds): Promise<Map<string, Outcomes>> => {
    const runs = await Promise.all(chosen.map((build, i) => runProgram(steps, build, clusters[i]!.members[0]!)))
    const outcomes = new Map(chosen.map(({ name }, i) => [name, runs[i]!]))
    const countOf = (run: Outcomes): number => [...run.values()].filter((outcome) => outcome === DELIVERED).length
    const counts = [...outcomes].map(([name, run]) => `${name} ${countOf(run)}/${run.size}`).join(', ')
    t.same(regressionsOf(TODAY, outcomes), [], `${title}: ${counts}`)
    return outcomes
  }
}

t.setTimeout(0)
const skip = RELEASES.map(({ commit }) => cannotBuild(commit)).find(Boolean) ?? false
await t.test('released clients', { skip, timeout: 0 }, async (t) => {
  const workbench = new Workbench(t)
  const programs = new Map(RELEASES.map(({ commit }) => [commit, buildRelease(commit, workbench.directory())]))
  const released = [...programs].map(([commit, path]) => clientIn(commit, join(path, '../..')))
  const builds = (await Promise.all([...released, clientIn(TODAY, repositoryRoot)])).filter(
    (each) => each !== undefined,
  )
  // The program of seed 8 restarts its server.
  const seeds = seedsToRun(1, [8])

  t.jobs = 2
  for (const [name, options, skip] of [
    ['quorate', QUORATE, false],
    ['etcd 3.7', ETCD, missingReference('3.7')],
  ] as const) {
    t.test(`against ${name}`, { skip, timeout: 0, buffered: true }, async (t) => {
      const compare = await comparing(t, builds, options)
      for (const seed of seeds) await compare(`SEED=${seed}`, randomProgram(seed))
      if (!hasFixedSeeds()) return

      const chosen = builds.filter(({ name }) => [SEPARATE, SHARED, TODAY].includes(name))
      const found = regressionsOf(SHARED, await compare('watches that share a stream', SHARED_STREAM_PROGRAM, chosen))
      for (const fault of [
        /^opened \d+\.[23]: reports/m,
        /^busy: .*OUT_OF_RANGE/m,
        /^quiet: .*OUT_OF_RANGE/m,
        /^quiet map: stays stale/m,
      ])
        matches(t, found.join('\n'), fault, `the comparison fails on ${SHARED}: ${String(fault)}`)
    })
  }

  const others = [
    ...[...programs].map(([commit, path]) => [commit, { ...QUORATE, mainPaths: [path] }, false] as const),
    ...(['3.5', '3.6'] as const).map(
      (version) => [`etcd ${version}`, { ...ETCD, version }, missingReference(version)] as const,
    ),
  ]
  for (const seed of hasFixedSeeds() ? [] : seeds) {
    const [name, options, skip] = others[seed % others.length]!
    t.test(`against ${name}`, { skip, timeout: 0, buffered: true }, async (t) => {
      const compare = await comparing(t, builds, options)
      await compare(`SEED=${seed}`, randomProgram(seed))
    })
  }
})
