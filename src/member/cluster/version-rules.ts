// Decides the next cluster version (etcd server/etcdserver/version).

import { isLowerVersion, minorOf, parseVersion, versionAbove } from '../../base/index.ts'

/** Grammar of Go's semver. Pre-release and build metadata are ignored. */
const FULL_VERSION = /^(\d+)\.(\d+)\.(\d+)(?:-(?:[\w-]+(?:\.[\w-]+)*)?)?(?:\+(?:[\w-]+(?:\.[\w-]+)*)?)?$/
const INT64_LIMIT = 2 ** 63

/** Reports whether a cluster may be downgraded from `from` to `to`: one minor version lower. */
export const isDowngrade = (from: string, to: string): boolean => minorOf(from) === versionAbove(to)

/** Converts an operator's `X.Y` or `X.Y.Z` to `X.Y.0`; undefined when it is not a version. */
export function parseTargetVersion(text: string): string | undefined {
  const [, ...parts] = FULL_VERSION.exec(text) ?? FULL_VERSION.exec(`${text}.0`) ?? []
  const numbers = parts.map(Number)
  return numbers.length === 0 || numbers.some((number) => number >= INT64_LIMIT)
    ? undefined
    : minorOf(numbers.join('.'))
}

export type VersionDecision =
  | { readonly kind: 'stay' }
  | { readonly kind: 'change'; readonly to: string }
  /** `from`: the version that cannot be downgraded to the target. */
  | {
      readonly kind: 'invalid-target'
      readonly of: 'cluster-version' | 'minimal-server-version'
      readonly from: string
    }

const STAY: VersionDecision = { kind: 'stay' }

/**
 * Decides whether the cluster version changes from `decided`. `lowest` is the lowest server version of all members, and
 * `target` the target of a downgrade in progress.
 */
export function decideVersion(decided: string, lowest: string, target: string | undefined): VersionDecision {
  if (target === undefined) {
    const isRise = isLowerVersion(decided, lowest) && parseVersion(decided).major === parseVersion(lowest).major
    return isRise ? { kind: 'change', to: lowest } : STAY
  }
  if (minorOf(target) === minorOf(decided)) return STAY
  if (!isDowngrade(decided, target)) return { kind: 'invalid-target', of: 'cluster-version', from: decided }
  if (!isDowngrade(lowest, target)) return { kind: 'invalid-target', of: 'minimal-server-version', from: lowest }
  return { kind: 'change', to: minorOf(target) }
}
