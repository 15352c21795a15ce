// Parts of the program are native code, from packages that do not have a build for every platform.

import { errorCode } from '../../base/index.ts'

/** Platforms that all native packages support, as `process.platform-process.arch`; glibc unless it says musl. */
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

/** Errors of `node-gyp-build` (classic-level) and of the @node-rs packages. */
const MISSING = /No native build was found|native binding/i

/** Explains in one line that a package has no build for this platform. Returns undefined for any other error. */
export const platformProblem = (error: unknown, platform = ownPlatform()): string | undefined => {
  if (!(error instanceof Error)) return undefined
  const isMissing = MISSING.test(error.message) || errorCode(error) === 'ERR_DLOPEN_FAILED'
  if (!isMissing) return undefined
  if (platform.startsWith('win32-') && lacksLibrary(error)) {
    const installer = `vc_redist.${platform.slice('win32-'.length).replace('ia32', 'x86')}.exe`
    return `quorate cannot run here: ${packageOf(error)} is installed, but Windows cannot load it. It needs the Visual C++ runtime (VCRUNTIME140.dll): install Microsoft's Visual C++ Redistributable, ${installer}.`
  }
  const isKnown = (PLATFORMS as readonly string[]).includes(platform)
  const [cause = ''] = error.message.split('\n')
  const advice = isKnown
    ? 'Install the packages again on this machine (npm ci), without --omit=optional'
    : `It runs on ${PLATFORMS.join(', ')}`
  return `quorate cannot run here: ${packageOf(error)} has no build for ${platform} that can be loaded. ${advice}. (${cause})`
}

/**
 * Tells whether Windows failed to load an installed @node-rs addon; only those need the Visual C++ runtime. It matches
 * the path that Node.js appends to the message, because Windows' text is localized, and the packages drop the error
 * code.
 */
const lacksLibrary = (error: unknown): boolean =>
  error instanceof Error && (/\n.*-msvc\.node$/.test(error.message) || lacksLibrary(error.cause))

const packageOf = ({ message, stack = '' }: Error): string =>
  /classic-level|@node-rs[/\\]\w+/.exec(`${message}\n${stack}`)?.[0].replace('\\', '/') ?? 'a package'

const ownPlatform = (): string => {
  const { platform, arch } = process
  if (platform !== 'linux') return `${platform}-${arch}`
  const { header } = process.report.getReport() as { readonly header: Readonly<Record<string, unknown>> }
  return `${platform}-${arch}${header['glibcVersionRuntime'] === undefined ? '-musl' : ''}`
}
