// JSON of the row `downgrade` in the bucket `cluster`: the target version of a downgrade, as etcd stores it.

import { isVersion } from '../base/index.ts'

export class MalformedDowngrade extends Error {
  override readonly name = 'MalformedDowngrade'
}

/** Encodes exactly like etcd. `target` is `major.minor.0`; undefined when no downgrade is in progress. */
export const encodeDowngradeJson = (target: string | undefined): string =>
  `{"target-version":${JSON.stringify(target ?? '')},"enabled":${target !== undefined}}`

/**
 * Returns the target version of the downgrade in progress; undefined when there is none.
 * @throws MalformedDowngrade
 */
export function decodeDowngradeJson(text: string): string | undefined {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (cause) {
    throw new MalformedDowngrade('no JSON', { cause })
  }
  if (typeof value !== 'object' || value === null) throw new MalformedDowngrade('no JSON object')
  const { enabled, 'target-version': target } = value as Readonly<Record<string, unknown>>
  if (enabled !== true) return undefined
  if (typeof target !== 'string' || !isVersion(target)) {
    throw new MalformedDowngrade('downgrade without a version')
  }
  return target
}
