// Measures the disk space of a store, plain and encrypted, and of etcd's database file, relative to DB SIZE. The figures
// of docs/operating/space.md come from here.
//
//   node bench/disk-use.mjs
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePort } from '../dist-test/test/support/ports.js'
import { sized } from './support/brief.mjs'

const PROGRAM = fileURLToPath(new URL('../bin/quorate.js', import.meta.url))
const [port, peerPort] = [await freePort(), await freePort()]
const url = `http://127.0.0.1:${port}`
/** Bytes of a key and of a value, and transactions of 120 puts. */
const SHAPES = [
  [40, 4096, 10],
  [40, 256, 50],
  [120, 10, 100],
]

const post = async (path, body) =>
  (await fetch(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })).json()
const bytesIn = (directory) =>
  readdirSync(directory).reduce((sum, name) => sum + statSync(join(directory, name)).size, 0)

async function serve(flags, work) {
  const urls = [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`]
  const child = spawn(process.execPath, [PROGRAM, ...urls, `--listen-peer-urls=http://127.0.0.1:${peerPort}`, ...flags])
  const exited = once(child, 'exit')
  try {
    await new Promise((resolve, reject) => {
      let log = ''
      child.stderr.on('data', (text) => (log += text).includes('ready to serve client requests') && resolve())
      void exited.then(() => reject(new Error(log)))
    })
    return await work()
  } finally {
    child.kill()
    await exited
  }
}

for (const [keyBytes, valueBytes, transactions] of sized(SHAPES, [[40, 256, 1]])) {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-disk-'))
  const [dataDir, store] = [`--data-dir=${directory}/data`, `${directory}/data/member/store`]
  try {
    const dbSize = await serve([dataDir], async () => {
      for (let n = 0; n < transactions; n++) {
        const put = (_, i) => ({
          request_put: {
            key: btoa(`/${n}/${i}/`.padEnd(keyBytes, 'k')),
            value: randomBytes(valueBytes).toString('base64'),
          },
        })
        await post('kv/txn', { success: Array.from({ length: 120 }, put) })
      }
      await post('maintenance/defragment', {})
      return Number((await post('maintenance/status', {})).dbSize)
    })
    const plain = bytesIn(store)
    execFileSync(process.execPath, [PROGRAM, 'snapshot', 'save', dataDir], { stdio: 'pipe' })
    const database = statSync(`${directory}/data/member/snap/db`).size
    writeFileSync(`${directory}/keys`, `first: ${randomBytes(32).toString('base64')}\n`, { mode: 0o600 })
    await serve([dataDir, `--quorate-encryption-keys=${directory}/keys`], async () => undefined)
    const [a, b, c] = [plain, bytesIn(store), database].map((bytes) => (bytes / dbSize).toFixed(2))
    console.log(`keys of ${keyBytes} bytes, values of ${valueBytes}: store ${a}, encrypted ${b}, etcd's database ${c}`)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
