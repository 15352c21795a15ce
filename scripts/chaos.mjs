// Injects faults into clusters of real processes under load, and checks what their clients saw.
//
//   npm run chaos                                    every fault, 10 rounds each, on three quorate members
//   npm run chaos -- --server etcd                   the same on real etcd: the checkers must find nothing
//   npm run chaos -- --etcd 3.7,3.7                  two of the three members are real etcd 3.7
//   npm run chaos -- --witness minio|moto            two members with a witness in that S3 server
//   npm run chaos -- --fault kill-leader,loss        only these; --list names them all
//   --rounds N  --members 3|5  --seed N              the seed repeats the choices, not the timing
//   --replicas N                                     read replicas beside the members
//   --keep                                           keep logs and histories also when nothing is wrong
//   --plant stale-reads|missed-events                plant this bug, which the checkers must find
//   --verbose                                        print each fault
//
// Twelve clients read, write and run transactions on ten keys, while watches follow them. Some give up after 0.4 s and
// some wait for 10 s, so late responses are seen too.
//
// etcd 3.5.30 shows no violation in 10 rounds of each fault. But its --force-new-cluster drops entries that it does not
// know to be committed, so `lose-majority` may find lost writes. It also takes up to 8 s to exit on SIGTERM while
// watches are open.
import { spawnSync } from 'node:child_process'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = join(dirname(fileURLToPath(import.meta.url)), '..')
const build = spawnSync(process.execPath, [join(root, 'scripts/bundle.mjs')], { stdio: 'inherit' })
if (build.status !== 0) process.exit(build.status ?? 1)
const { chaos, listFaults } = await import('../test/stress/chaos/main.ts')
const { readOptions } = await import('../test/stress/chaos/options.ts')

let options
try {
  options = readOptions(process.argv.slice(2))
} catch (error) {
  console.error(error.message)
  process.exit(2)
}
if (options === 'list') console.log(listFaults())
else process.exit((await chaos(options, (line) => console.log(line))) ? 0 : 1)
