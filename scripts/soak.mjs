// Runs three members, a proxy and an archiver under a light load without a restart, and fails if their memory,
// descriptors, files or ledgers grow. Linux only.
//
//   npm run soak -- --minutes 90     default: 10
//   npm run soak -- --minutes 0      the brief form of CI, which judges only ledgers and descriptors
//   --witness                        two members with a witness in MinIO, which must protect them at every pause
//   --seed N                         seed of the clients' choices
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

let values
try {
  const options = { minutes: { type: 'string', default: '10' }, seed: { type: 'string', default: '1' } }
  values = parseArgs({ options: { ...options, witness: { type: 'boolean' } } }).values
  for (const name of Object.keys(options))
    if (!/^\d{1,9}$/.test(values[name])) throw new RangeError(`--${name} takes a whole number`)
  if (process.platform !== 'linux') throw new Error('a soak run needs Linux')
} catch (error) {
  console.error(error.message)
  process.exit(2)
}

const build = spawnSync(process.execPath, [fileURLToPath(new URL('bundle.mjs', import.meta.url))], { stdio: 'inherit' })
if (build.status !== 0) process.exit(build.status ?? 1)
const { soak } = await import('../test/stress/soak/run.ts')

try {
  await soak({
    minutes: Number(values.minutes),
    seed: Number(values.seed),
    hasWitness: values.witness,
    print: console.log,
  })
  console.log('ok')
} catch (error) {
  console.error(`FAILED\n${error.message}`)
  process.exit(1)
}
