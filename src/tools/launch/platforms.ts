// Parts of the program come as machine code, from packages that do not have it for every platform.

/** Those for which all packages have it, as `process.platform-process.arch`; with glibc unless it says musl. */
export const PLATFORMS = [
  'linux-x64',
  'linux-x64-musl',
  'linux-arm64',
  'linux-arm',
  'darwin-x64',
  'darwin-arm64',
  'win32-x64',
  'win32-ia32',
  'android-arm64',
  'android-arm',
] as const

/** How `node-gyp-build` (classic-level) and the packages of @node-rs fail. */
const MISSING = /No native build was found|native binding/i

/** One line for an error of a package that has no machine code for this platform; undefined for any other. */
export const platformProblem = (error: unknown, platform = ownPlatform()): string | undefined => {
  if (!(error instanceof Error)) return undefined
  const isMissing = MISSING.test(error.message) || (error as NodeJS.ErrnoException).code === 'ERR_DLOPEN_FAILED'
  if (!isMissing) return undefined
  const isKnown = (PLATFORMS as readonly string[]).includes(platform)
  const [cause = ''] = error.message.split('\n')
  const advice = isKnown
    ? 'Install the packages again on this machine (npm ci), without --omit=optional'
    : `It runs on ${PLATFORMS.join(', ')}`
  return `quorate cannot run here: ${packageOf(error)} has no build for ${platform} that can be loaded. ${advice}. (${cause})`
}

const packageOf = ({ message, stack = '' }: Error): string =>
  /classic-level|@node-rs[/\\]\w+/.exec(`${message}\n${stack}`)?.[0].replace('\\', '/') ?? 'a package'

const ownPlatform = (): string => {
  const { platform, arch } = process
  if (platform !== 'linux') return `${platform}-${arch}`
  const { header } = process.report.getReport() as { readonly header: Readonly<Record<string, unknown>> }
  return `${platform}-${arch}${header['glibcVersionRuntime'] === undefined ? '-musl' : ''}`
}
