// Versions of etcd and quorate: `major.minor.patch`. Comparisons use only major and minor, as etcd's members do.
// Loading the package `semver` for this would cost every member 100 KiB of heap.

const NUMBERS = /^v?(\d+)(?:\.(\d+))?(?:\.(\d+))?/

/** Tells whether the text starts with three numbers. A suffix such as `-rc.1` may follow. */
export const isVersion = (text: string): boolean => /^\d+\.\d+\.\d+/.test(text)

/** Returns the numbers of a version. A missing one is 0, so a text that is no version is lower than every release. */
export function parseVersion(text: string): { readonly major: number; readonly minor: number; readonly patch: number } {
  const [, major = 0, minor = 0, patch = 0] = NUMBERS.exec(text) ?? []
  return { major: Number(major), minor: Number(minor), patch: Number(patch) }
}

export function isLowerVersion(version: string, other: string): boolean {
  const [a, b] = [parseVersion(version), parseVersion(other)]
  return a.major === b.major ? a.minor < b.minor : a.major < b.major
}

/** Returns `major.minor`, the form in logs, metrics and responses about downgrades. */
export function shortVersion(version: string): string {
  const { major, minor } = parseVersion(version)
  return `${major}.${minor}`
}

/** Returns `major.minor.0`, the form of a cluster's version. */
export const minorOf = (version: string): string => `${shortVersion(version)}.0`

/** Returns the next minor version, as `major.minor.0`. A downgrade to `version` starts from there. */
export function versionAbove(version: string): string {
  const { major, minor } = parseVersion(version)
  return `${major}.${minor + 1}.0`
}
