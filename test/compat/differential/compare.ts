// Compares the responses of two servers to the same call.
import { isDeepStrictEqual } from 'node:util'
import { CallFailure, type Outcome } from '../../support/grpc-client.ts'
import type { Header, LeaseLeasesResponse, LeaseTimeToLiveResponse } from '../../support/messages.ts'
import { show } from '../../support/show.ts'
import type { Operation } from './operation.ts'
import { orderTies, rangesOf } from './sort-ties.ts'

/** Seconds by which two servers may differ about a lease when they are asked at about the same time. */
const TTL_SLACK_SECONDS = 5

/** Returns undefined when they are equal, otherwise the first difference and both responses there. */
export const difference = (
  operation: Operation,
  reference: Outcome<object>,
  subject: Outcome<object>,
): string | undefined => {
  for (const outcome of [reference, subject]) {
    if (outcome.ok) for (const [request, response] of rangesOf(operation, outcome.value)) orderTies(request, response)
  }
  const [expected, found] = [reference, subject].map((outcome) => essence(operation, outcome, reference))
  const apart = firstDifference(expected, found)
  if (apart === undefined) return undefined
  return `at ${apart.path || 'the whole'}\nreference: ${show(apart.expected)}\nsubject:   ${show(apart.found)}`
}

/** Removes values that may differ: member, term, order of unordered lists, a TTL close to that of `reference`. */
const essence = (operation: Operation, outcome: Outcome<object>, reference: Outcome<object>): object => {
  if (!outcome.ok) return failureEssence(outcome.failure)
  const { header, ...fields } = outcome.value as { header?: Header }
  const rest = { revision: header?.revision, ...fields }
  if (operation.method === 'Lease/LeaseLeases') {
    return { ...rest, leases: (outcome.value as LeaseLeasesResponse).leases.map(({ ID }) => ID).sort() }
  }
  if (operation.method === 'Lease/LeaseTimeToLive' && reference.ok) {
    const { TTL, grantedTTL, keys } = outcome.value as LeaseTimeToLiveResponse
    const expected = (reference.value as LeaseTimeToLiveResponse).TTL
    const isRunning = Number(grantedTTL) > 0 && Number(TTL) <= Number(grantedTTL)
    const isClose = isRunning && Math.abs(Number(TTL) - Number(expected)) <= TTL_SLACK_SECONDS
    const TTLEssence = isClose ? `about ${expected}` : TTL
    return { ...rest, TTL: TTLEssence, keys: keys.toSorted((a, b) => Buffer.compare(a, b)) }
  }
  return rest
}

const failureEssence = ({ code, details }: CallFailure): object => ({ code, details })

interface Apart {
  readonly path: string
  readonly expected: unknown
  readonly found: unknown
}

const firstDifference = (expected: unknown, found: unknown, path = ''): Apart | undefined => {
  if (isDeepStrictEqual(expected, found)) return undefined
  if (isContainer(expected) && isContainer(found)) {
    for (const key of new Set([...Object.keys(expected), ...Object.keys(found)])) {
      const apart = firstDifference(fieldOf(expected, key), fieldOf(found, key), `${path}/${key}`)
      if (apart !== undefined) return apart
    }
  }
  return { path, expected, found }
}

const isContainer = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !Buffer.isBuffer(value)

const fieldOf = (container: object, key: string): unknown => (container as Record<string, unknown>)[key]
