// Compares versions and decides the next cluster version (etcd server/etcdserver/version). Versions are
// `major.minor.patch`; members compare only major and minor.

/** Grammar of Go's semver. Pre-release and build metadata are ignored. */
const FULL_VERSION = /^(\d+)\.(\d+)\.(\d+)(?:-(?:[\w-]+(?:\.[\w-]+)*)?)?(?:\+(?:[\w-]+(?:\.[\w-]+)*)?)?$/
const INT64_LIMIT = 2 ** 63

const numbersOf = (version: string): number[] => version.split('.').map(Number)

export const minorOf = (version: string): string => `${numbersOf(version).slice(0, 2).join('.')}.0`

/** Returns `major.minor`, the form in logs and in responses about downgrades. */
export const shortVersion = (version: string): string => numbersOf(version).slice(0, 2).join('.')

export function isLowerVersion(version: string, other: string): boolean {
  const [a, b] = [numbersOf(version), numbersOf(other)]
  for (const i of [0, 1]) if (a[i] !== b[i]) return (a[i] ?? 0) < (b[i] ?? 0)
  return false
}

/** Reports whether a cluster may be downgraded from `from` to `to`: one minor version lower. */
export function isDowngrade(from: string, to: string): boolean {
  const [[major, minor], [toMajor, toMinor]] = [numbersOf(from), numbersOf(to)]
  return major === toMajor && minor! - 1 === toMinor
}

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
    const isRise = isLowerVersion(decided, lowest) && numbersOf(decided)[0] === numbersOf(lowest)[0]
    return isRise ? { kind: 'change', to: lowest } : STAY
  }
  if (minorOf(target) === minorOf(decided)) return STAY
  if (!isDowngrade(decided, target)) return { kind: 'invalid-target', of: 'cluster-version', from: decided }
  if (!isDowngrade(lowest, target)) return { kind: 'invalid-target', of: 'minimal-server-version', from: lowest }
  return { kind: 'change', to: minorOf(target) }
}
