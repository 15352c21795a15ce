// The oldest Node.js that may run a server or the proxy. Before 26.9, `getPeerX509Certificate` takes the certificates
// that it returns off the connection (nodejs/node#65579), so a later check misses a revoked intermediate CA.
//
// The check is made when a server starts, not when the library loads: a program that only uses the client also runs on
// earlier releases and on Deno.

/** Equals `engines` in package.json, which bin/node-version.cjs enforces before any of this code is parsed. */
const [MAJOR, MINOR] = [26, 9]

export class NodeTooOld extends Error {
  override readonly name = 'NodeTooOld'
}

/** @throws NodeTooOld with the remedy */
export function requireNodeVersion(version = process.versions.node): void {
  const [major = 0, minor = 0] = version.split('.').map(Number)
  if ((major - MAJOR || minor - MINOR) >= 0) return
  throw new NodeTooOld(`quorate needs Node.js ${MAJOR}.${MINOR} or newer. This is Node.js ${version}. Upgrade Node.js.`)
}
