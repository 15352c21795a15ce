// Compares a Node.js with the release of its makers: their key signs SHASUMS256.txt, which has the hash of their
// archive, which has the program. The npm packages that inputs.mjs takes it from are published by others.
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const DOWNLOAD_TIMEOUT_MS = 10 * 60_000

/**
 * Checks the `program` and the `licence` of a `version`. `releases` and `keyring` are URLs. Writes into `directory`.
 * @throws unless a key of the keyring vouches for both files.
 */
export async function checkNode({ version, program, licence }, arch, { releases, keyring }, directory) {
  const ofRelease = (file) => download(`${releases}/v${version}/${file}`, join(directory, file))
  const keys = await download(keyring, join(directory, 'keyring'))
  const sums = await ofRelease('SHASUMS256.txt')
  const signature = await ofRelease('SHASUMS256.txt.sig')
  const { error, status, stderr } = spawnSync('gpgv', ['--keyring', keys, signature, sums], { encoding: 'utf8' })
  if (error !== undefined) throw new Error(`cannot run gpgv: ${error.message}`)
  if (status !== 0) throw new Error(`SHASUMS256.txt has no valid signature of a release key:\n${stderr.trim()}`)

  const name = `node-v${version}-linux-${arch}`
  const archive = await ofRelease(`${name}.tar.gz`)
  const line = `${sha256(archive)}  ${name}.tar.gz`
  if (!readFileSync(sums, 'utf8').split('\n').includes(line)) throw new Error(`SHASUMS256.txt lacks the line "${line}"`)

  for (const [file, own] of Object.entries({ 'bin/node': program, LICENSE: licence })) {
    execFileSync('tar', ['-xzf', archive, '-C', directory, '--no-same-owner', `${name}/${file}`])
    if (sha256(own) !== sha256(join(directory, name, file))) throw new Error(`${file} differs from that of ${name}`)
  }
}

const sha256 = (path) => createHash('sha256').update(readFileSync(path)).digest('hex')

/** Returns `path`. */
async function download(url, path) {
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(DOWNLOAD_TIMEOUT_MS) })
    if (!response.ok) throw new Error(`status ${response.status}`)
    writeFileSync(path, Buffer.from(await response.arrayBuffer()))
    return path
  } catch (error) {
    throw new Error(`cannot download ${url}: ${(error.cause ?? error).message}`, { cause: error })
  }
}
