// The chaos command: runs faults one after the other and prints a line for each.
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { percentile } from './check/timing.ts'
import type { ReferenceVersion } from '../../support/reference-etcd.ts'
import type { Subject } from './cluster/cluster.ts'
import { FAULTS, type Fault, fits } from './faults/index.ts'
import type { Plant } from './recorder.ts'
import { runFault, type RunReport, type Store } from './run.ts'

const VIOLATIONS_SHOWN_MAX = 10

export interface ChaosOptions {
  readonly subject: Subject
  /** Versions of real etcd that the first members run instead, one each. */
  readonly etcd: readonly ReferenceVersion[]
  /** Names of faults, or `all`. */
  readonly faults: readonly string[]
  readonly rounds: number
  readonly members: number
  readonly replicas: number
  readonly witness: Store | undefined
  readonly seed: number
  readonly keep: boolean
  readonly verbose: boolean
  readonly plant: Plant | undefined
}

export const PLANTS: readonly Plant[] = ['stale-reads', 'missed-events']

/** @throws RangeError for an unknown name. */
export const chooseFaults = (names: readonly string[], members: number, hasWitness: boolean): Fault[] => {
  if (names.includes('all')) return FAULTS.filter((fault) => fits(fault, members, hasWitness))
  return names.map((name) => {
    const fault = FAULTS.find((candidate) => candidate.name === name)
    if (fault === undefined) throw new RangeError(`no fault ${name}; there are ${listFaults()}`)
    if (fits(fault, members, hasWitness)) return fault
    throw new RangeError(`${name} needs ${fault.needsWitness === true ? '--witness' : `${fault.membersMin} members`}`)
  })
}

export const listFaults = (): string => FAULTS.map(({ name }) => name).join(', ')

/** Resolves with true when there was no violation. */
export const chaos = async (options: ChaosOptions, print: (line: string) => void): Promise<boolean> => {
  const { subject, etcd, rounds, members, replicas, witness, seed, keep, verbose } = options
  const beside = etcd.length === 0 ? '' : `, of them etcd ${etcd.join(' and ')}`
  const withWitness = witness === undefined ? '' : ` and a witness on ${witness}`
  print(
    `${subject}, ${members} members${beside}${withWitness}, ${replicas} read replicas, ${rounds} rounds each, seed ${seed}`,
  )
  print(HEADER)
  const programs = `--server ${subject}${etcd.length === 0 ? '' : ` --etcd ${etcd.join(',')}`} --members ${members} --replicas ${replicas}${witness === undefined ? '' : ` --witness ${witness}`}`
  let good = true
  for (const fault of chooseFaults(options.faults, members, witness !== undefined)) {
    const directory = mkdtempSync(join(tmpdir(), `quorate-chaos-${fault.name}-`))
    const plant = options.plant === undefined ? {} : { plant: options.plant }
    const say = verbose ? (line: string) => print(`    ${line}`) : undefined
    const report = await runFault({
      subject,
      etcd,
      fault,
      rounds,
      members,
      replicas,
      witness,
      seed,
      directory,
      keep,
      ...plant,
      ...(say === undefined ? {} : { say }),
    })
    print(lineOf(report))
    if (keep || report.violations.length > 0) print(`  kept in ${directory}`)
    for (const { rule, text } of report.violations.slice(0, VIOLATIONS_SHOWN_MAX)) print(`  ${rule}: ${text}`)
    if (report.violations.length > VIOLATIONS_SHOWN_MAX) print(`  and ${report.violations.length} in all`)
    if (report.violations.length > 0)
      print(`  again: npm run chaos -- ${programs} --fault ${fault.name} --rounds ${rounds} --seed ${seed}`)
    good &&= report.violations.length === 0
  }
  print(good ? 'no violation' : 'violations found')
  return good
}

const COLUMNS: readonly (readonly [string, number, (report: RunReport) => string | number])[] = [
  ['fault', -20, ({ fault }) => fault],
  ['rounds', 6, ({ rounds }) => rounds],
  ['calls', 7, ({ operations }) => operations],
  ['acked', 7, ({ acknowledgedWrites }) => acknowledgedWrites],
  ['lost', 5, ({ lostWrites }) => lostWrites],
  ['stale', 5, ({ staleReads }) => staleReads],
  ['watch', 5, ({ watchViolations }) => watchViolations],
  ['violations', 10, ({ violations }) => violations.length],
  ['claims', 6, ({ claims }) => claims],
  ['election p50/max', 16, ({ electionsMs }) => spread(electionsMs)],
  ['write gap p50/max', 17, ({ writeGapsMs }) => spread(writeGapsMs)],
  ['write p50/max', 13, ({ slowestWritesMs }) => spread(slowestWritesMs)],
  ['recovery p50/max', 16, ({ recoveriesMs }) => spread(recoveriesMs)],
  ['s', 5, ({ seconds }) => seconds.toFixed(0)],
]

const pad = (text: string, width: number): string => (width < 0 ? text.padEnd(-width) : text.padStart(width))

export const HEADER = COLUMNS.map(([name, width]) => pad(name, width)).join(' ')

export const lineOf = (report: RunReport): string =>
  COLUMNS.map(([, width, show]) => pad(String(show(report)), width)).join(' ')

const spread = (values: readonly number[]): string =>
  values.length === 0 ? '-' : `${percentile(values, 50).toFixed(0)}/${Math.max(...values).toFixed(0)}`
