// JSON of the page `/quorate/place` and of `member/place.json`.

import type { Answer, Beginning, Founder, Plan, Stage } from './beginning.js'

export const encodeAnswer = (answer: Answer): string => JSON.stringify(answer)

/** Returns undefined for anything else than an answer of this release. */
export function decodeAnswer(text: string): Answer | undefined {
  const value = objectOf(text)
  const stage = stageOf(value?.['stage'])
  const [name, place] = [value?.['name'], value?.['place']]
  if (stage === undefined || !isText(name) || !isText(place)) return undefined
  return { name, place, stage }
}

export const encodeBeginning = (beginning: Beginning): string => JSON.stringify(beginning, undefined, 2)

export const decodeBeginning = (text: string): Beginning | undefined => beginningOf(objectOf(text))

function stageOf(value: unknown): Stage | undefined {
  if (!isObject(value)) return undefined
  const { kind, nonce, clusterId, hasLeader } = value
  const [plan, beginning] = [planOf(value['plan']), beginningOf(value['beginning'])]
  if (kind === 'empty') return plan === undefined || !isText(nonce) ? undefined : { kind, plan, nonce }
  if (kind === 'agreed' || kind === 'begun') return beginning === undefined ? undefined : { kind, beginning }
  if (kind !== 'led' || !isText(clusterId) || typeof hasLeader !== 'boolean') return undefined
  return { kind, clusterId, hasLeader }
}

function beginningOf(value: unknown): Beginning | undefined {
  if (!isObject(value)) return undefined
  const plan = planOf(value['plan'])
  const founders = listOf(value['founders'], founderOf)
  return plan === undefined || founders === undefined || founders.length === 0 ? undefined : { plan, founders }
}

function planOf(value: unknown): Plan | undefined {
  if (!isObject(value)) return undefined
  const { token, expected, from } = value
  const founders = listOf(value['founders'], (place) => (isText(place) ? place : undefined))
  if (founders === undefined || !isText(token) || !Number.isSafeInteger(expected) || !isText(from)) return undefined
  return { token, founders, expected: expected as number, from }
}

function founderOf(value: unknown): Founder | undefined {
  if (!isObject(value)) return undefined
  const { name, place, nonce } = value
  return isText(name) && isText(place) && isText(nonce) ? { name, place, nonce } : undefined
}

function listOf<T>(value: unknown, read: (item: unknown) => T | undefined): T[] | undefined {
  if (!Array.isArray(value)) return undefined
  const items = value.map(read)
  return items.every((item) => item !== undefined) ? items : undefined
}

function objectOf(text: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(text)
    return isObject(value) ? value : undefined
  } catch {
    return undefined
  }
}

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null

const isText = (value: unknown): value is string => typeof value === 'string'
