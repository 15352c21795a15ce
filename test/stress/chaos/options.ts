// Flags of `npm run chaos`, which scripts/chaos.mjs lists.
import { parseArgs } from 'node:util'
import { runSeed } from '#support/base.ts'
import type { ReferenceVersion } from '../../support/reference-etcd.ts'
import { type ChaosOptions, chooseFaults, PLANTS } from './main.ts'
import { STORES, type Store } from './run.ts'

const VERSIONS: readonly ReferenceVersion[] = ['3.5', '3.6', '3.7']

/** @throws Error with a message for the user when a flag or its value is unknown. */
export const readOptions = (args: readonly string[]): ChaosOptions | 'list' => {
  const { values } = parseArgs({
    args: [...args],
    options: {
      server: { type: 'string', default: 'quorate' },
      etcd: { type: 'string', default: '' },
      fault: { type: 'string', default: 'all' },
      rounds: { type: 'string', default: '10' },
      members: { type: 'string' },
      witness: { type: 'string' },
      replicas: { type: 'string', default: '0' },
      seed: { type: 'string' },
      keep: { type: 'boolean', default: false },
      verbose: { type: 'boolean', default: false },
      plant: { type: 'string' },
      list: { type: 'boolean', default: false },
    },
  })
  const { server: subject, keep, verbose } = values
  if (subject !== 'etcd' && subject !== 'quorate') throw new RangeError('--server takes etcd or quorate')
  const witness = (Object.keys(STORES) as Store[]).find((name) => name === values.witness)
  if (witness !== values.witness) throw new RangeError(`--witness takes ${Object.keys(STORES).join(' or ')}`)
  const size = values.members ?? (witness === undefined ? '3' : '2')
  const [rounds, members, seed] = [values.rounds, size, values.seed ?? String(runSeed())].map(Number) as [
    number,
    number,
    number,
  ]
  if (![rounds, seed].every((value) => Number.isSafeInteger(value) && value >= 0)) {
    throw new RangeError('--rounds and --seed take numbers')
  }
  if (!(members >= 1 && members <= 9)) throw new RangeError('--members takes a number from 1 to 9')
  if (!/^[0-9]$/.test(values.replicas)) throw new RangeError('--replicas takes a number from 0 to 9')
  const replicas = Number(values.replicas)
  const etcd = values.etcd.split(',').flatMap((text) => {
    const version = VERSIONS.find((known) => known === text)
    if (version === undefined && values.etcd !== '')
      throw new RangeError(`--etcd takes versions: ${VERSIONS.join(', ')}`)
    return version ?? []
  })
  if (etcd.length > 0 && (subject === 'etcd' || etcd.length >= members))
    throw new RangeError('--etcd leaves at least one member to quorate')
  if (witness !== undefined && (members !== 2 || subject === 'etcd' || etcd.length > 0))
    throw new RangeError('--witness needs two members of quorate')
  const plant = PLANTS.find((name) => name === values.plant)
  if (plant !== values.plant) throw new RangeError(`no mistake ${values.plant}`)
  const faults = values.fault.split(',')
  chooseFaults(faults, members, witness !== undefined)
  return values.list
    ? 'list'
    : { subject, etcd, faults, rounds, members, replicas, witness, seed, keep, verbose, plant }
}
