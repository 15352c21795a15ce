// A soak run: rounds of load on processes that never restart, each followed by a pause in which they are measured.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { seededRandom } from '#support/base.ts'
import type { Cluster } from '../../support/cluster.ts'
import { HANG_MS, delay, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { checkHashes } from '../chaos/check/members.ts'
import { type Deployment, checkRestore, deploy } from './deployment.ts'
import { Growth, describe, describeAllowances } from './growth.ts'
import { type Subject, measure } from './measure.ts'
import { Traffic } from './traffic.ts'

const ROUND_MINUTES = 3
const ROUNDS_MIN = 2
/** Steps of each client in a round after the warm-up. One descriptor for each visit then exceeds the allowance. */
const STEPS_MIN = 3
/** The warm-up is a third of the rounds, but at most this many. */
const WARM_UP_ROUNDS_MAX = 5
/** A member returns its garbage after three periods of 10 s at rest. */
const CALM_MS = 30_000
const MEASURE_AGAIN_MS = 500

interface SoakOptions {
  /** 0 is the brief form: a few steps of each client, and no verdict on memory and files. */
  readonly minutes: number
  readonly seed: number
  /** Runs a pair with a witness instead of three members. */
  readonly hasWitness?: boolean
  readonly print: (line: string) => void
}

/** @throws at the first fault, and then keeps the data and the logs. */
export async function soak(options: SoakOptions): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-soak-'))
  options.print(`seed ${options.seed}; data and logs are in ${directory}, and stay there after a failure`)
  const workbench = new Workbench()
  try {
    const deployment = await deploy(workbench, directory, options.hasWitness ?? false)
    await Promise.race([deployment.accident, run(workbench, deployment, options)])
  } finally {
    await workbench.close()
  }
  rmSync(directory, { recursive: true })
}

async function run(workbench: Workbench, deployment: Deployment, options: SoakOptions): Promise<void> {
  const { minutes, seed, hasWitness = false, print } = options
  const isBrief = minutes === 0
  const rounds = Math.max(ROUNDS_MIN, Math.round(minutes / ROUND_MINUTES))
  const watched = deployment.subjects.map((subject) => ({ subject, growth: new Growth(isBrief) }))
  const traffic = workbench.own(new Traffic(deployment, seededRandom(seed)))
  await traffic.open(workbench)
  print(describeAllowances(isBrief))
  const startMs = performance.now()
  for (let round = 1; round <= rounds; round++) {
    const isWarmUp = round <= Math.min(Math.ceil(rounds / 3), WARM_UP_ROUNDS_MAX)
    await traffic.round(startMs + (minutes * 60_000 * round) / rounds, isWarmUp ? 1 : STEPS_MIN)
    await traffic.rest()
    if (hasWitness) await Promise.all(deployment.subjects.map(checkProtection))
    if (!isBrief) await delay(CALM_MS)
    const results = await Promise.all(watched.map(({ subject, growth }) => settle(subject, growth, isWarmUp)))
    const { visits, calls, repeated, transfers } = traffic.counts
    print(
      `pause ${round} of ${rounds}${isWarmUp ? ' (warm-up)' : ''}, minute ${((performance.now() - startMs) / 60_000).toFixed(1)}: ` +
        `${visits} visits, ${calls} calls, ${repeated} repeated, ${transfers} leader transfers`,
    )
    for (const { line } of results) print(line)
    const excesses = results.flatMap(({ excesses }) => excesses)
    if (excesses.length > 0) throw new Error(excesses.join('\n'))
  }
  await traffic.checkResidents()
  print(`the hashes are equal at revision ${await compareHashes(deployment.cluster)}`)
  print(`the archive restores all ${await checkRestore(workbench, deployment)} keys`)
}

async function checkProtection({ name, metrics }: Subject): Promise<void> {
  if (metrics === undefined) return
  await waitFor(`protection of ${name}`, async () => /^quorate_witness_protected 1$/m.test(await metrics()))
}

/** Measures again while a figure is too high: a busy machine frees things late, but a leak stays. */
async function settle(
  subject: Subject,
  growth: Growth,
  isWarmUp: boolean,
): Promise<{ line: string; excesses: string[] }> {
  const endMs = performance.now() + HANG_MS
  for (;;) {
    const figures = await measure(subject)
    const excesses = growth.excesses(figures, isWarmUp).map((text) => `${subject.name}: ${text}`)
    if (excesses.length === 0 || performance.now() > endMs) {
      if (isWarmUp) growth.addWarmUp(figures)
      return { line: `  ${subject.name.padEnd(9)}${describe(figures)}`, excesses }
    }
    await delay(MEASURE_AGAIN_MS)
  }
}

/** Returns their revision. */
async function compareHashes(cluster: Cluster): Promise<number> {
  const hashes = (await cluster.hashes(cluster.members)).map(({ header, hash, compact_revision }, i) => ({
    member: cluster.members[i]!.name,
    revision: Number(header.revision),
    hash,
    compactRevision: Number(compact_revision),
  }))
  const [violation] = checkHashes(hashes)
  if (violation !== undefined) throw new Error(`the hashes differ: ${violation.text}`)
  return hashes[0]!.revision
}
