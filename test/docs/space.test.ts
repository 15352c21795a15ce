// Follows "Out of space" of docs/operating/space.md word for word: at the quota, and on small file systems that the
// member or another program has filled.
import t, { type Test } from 'tap'
import { waitFor } from '../support/wait.ts'
import { Workbench } from '../support/workbench.ts'
import { example } from './examples.ts'
import { HEALTHY, HOME, Machine, missingMachines } from './machine.ts'

const procedure = example('docs/operating/space.md', 'etcdctl alarm list')
const skip = missingMachines('etcdctl', 'curl')
const MIB = 1024 * 1024

/** Writes `count` transactions of ten values of 10 kB from eight clients, and prints how many were acknowledged. */
const LOAD = `const [count, mode] = [Number(process.argv[2]), process.argv[3]]
const post = async (path, body) =>
  (await fetch('http://127.0.0.1:2379/v3/kv/' + path, { method: 'POST', body: JSON.stringify(body) })).json()
let [next, done] = [0, 0]
await Promise.all(Array.from({ length: 8 }, async () => {
  for (let n = next++; n < count; n = next++) {
    // Two of five keys are old ones, in every chunk of the store.
    const keyOf = (i) => (i % 5 < 2 ? '/old/' : '/live/') + (mode === 'churn' ? n % 20 : n) + '/' + i
    const put = (_, i) => ({ request_put: { key: btoa(keyOf(i)), value: btoa('v'.repeat(10000)) } })
    const { header, message } = await post('txn', { success: Array.from({ length: 10 }, put) })
    if (/database space exceeded/.test(message)) return
    if (message !== undefined) throw new Error(message)
    done++
    if (mode === 'churn' && n % 40 === 0) await post('compaction', { revision: header.revision })
  }
}))
console.log(done)`

/** The member reports itself unhealthy while it has an alarm. */
const SERVING = 'until ETCDCTL_COMMAND_TIMEOUT=2s etcdctl get x >/dev/null 2>&1; do sleep 0.2; done'
const KILL = 'kill -s KILL $(cat pid); while kill -s 0 $(cat pid) 2>/dev/null; do sleep 0.05; done'
const startWith = (flags: string): string => `quorate ${flags} >>log 2>&1 &\necho $! >pid\n${SERVING}`
const mount = (name: string, size: string): string =>
  `mkdir /mnt/${name}; mount -t tmpfs -o size=${size} none /mnt/${name}`
const fill = (name: string): string => `cat /dev/zero >>/mnt/${name}/other 2>/dev/null || true`
/** The log gives back its zeros and old segments, also at a start. The other program takes them too. */
const fillUntilAlarm = (name: string): string =>
  `until etcdctl alarm list | grep -q NOSPACE; do ${fill(name)}; sleep 0.2; done`

async function start(t: Test, script: string): Promise<Machine> {
  const machine = await Machine.start(new Workbench(t))
  machine.write(`${HOME}/load.mjs`, LOAD)
  await machine.run(script)
  return machine
}

/** Runs a script, and returns the number with which its output ends. */
const lastNumber = async (machine: Machine, script: string): Promise<number> =>
  Number((await machine.run(script)).trim().split(/\s/).at(-1))

const keysBelow = (machine: Machine, prefix: string): Promise<number> =>
  lastNumber(machine, `etcdctl get --prefix ${prefix} --keys-only | grep -c . || true`)

const metric = (machine: Machine, name: string): Promise<number> =>
  lastNumber(machine, `curl -s 127.0.0.1:2379/metrics | grep -F '${name} '`)

async function recover(t: Test, machine: Machine, transactions: number): Promise<void> {
  t.match(await machine.run('etcdctl put a b || true'), /database space exceeded/)
  const live = await keysBelow(machine, '/live/')
  t.ok(live >= 6 * transactions, 'all acknowledged keys are there')
  t.match(await machine.run(procedure), /alarm:NOSPACE/)
  t.match(await machine.run(`etcdctl put a b\n${HEALTHY}`), /^OK$/m)
  t.same([await keysBelow(machine, '/live/'), await keysBelow(machine, '/old/')], [live, 0])
}

t.test('at the quota', { skip }, async (t) => {
  const machine = await start(t, startWith(`--quota-backend-bytes=${8 * MIB}`))
  await recover(t, machine, await lastNumber(machine, 'node load.mjs 1000'))
})

t.test('on a disk of 64 MiB', { skip }, async (t) => {
  const flags = '--data-dir /mnt/data/etcd'
  const machine = await start(t, `${mount('data', '64m')}\n${startWith(flags)}`)
  t.equal(
    await lastNumber(machine, 'node load.mjs 400 churn'),
    400,
    'more than the disk holds passes through log and store',
  )
  const transactions = await lastNumber(machine, 'node load.mjs 1000')
  t.ok(transactions * 100_000 > 40 * MIB, `the disk takes ${transactions / 10} MB of data`)
  t.match(await machine.run('cat log'), /"the disk is low.*"path":"\/mnt\/data\/etcd\/member","free-bytes":\d+/)

  await machine.run(`${fill('data')}\n${KILL}\n${fill('data')}\n${startWith(flags)}`)
  await machine.run(`etcdctl alarm disarm\n${fillUntilAlarm('data')}`)
  const isCounted = async (): Promise<boolean> => {
    const kinds = ['store', 'log', 'etcd_database', 'kept', 'reserve', 'other']
    let bytes = 0
    for (const kind of kinds) bytes += await metric(machine, `quorate_disk_used_bytes{kind="${kind}"}`)
    return Math.abs(bytes - (await lastNumber(machine, 'du -sB1 /mnt/data/etcd | cut -f1'))) < MIB / 4
  }
  await waitFor('metrics that agree with du', isCounted, { intervalMs: 500 })
  // The log gives space back after the alarm, which can leave a little room. The other program takes that too.
  const hasNoRoom = async (): Promise<boolean> => {
    await machine.run(fill('data'))
    return (await metric(machine, 'quorate_disk_room_bytes')) < 0
  }
  await waitFor('negative quorate_disk_room_bytes on the full disk', hasNoRoom, { intervalMs: 200 })
  await recover(t, machine, transactions)
})

t.test('when another program fills the disk of --wal-dir', { skip }, async (t) => {
  const flags = '--data-dir data --wal-dir /mnt/log/wal'
  const machine = await start(t, `${mount('log', '128m')}\n${startWith(flags)}`)
  const transactions = await lastNumber(machine, 'node load.mjs 20')
  await machine.run('until [ -s /mnt/log/wal/reserve.tmp ]; do sleep 0.1; done')
  await machine.run(fillUntilAlarm('log'))
  t.match(await machine.run('cat log'), /"the disk is low.*"path":"\/mnt\/log\/wal"/)
  await machine.run(`${KILL}\n${fill('log')}\n${startWith(flags)}`)
  t.ok((await metric(machine, 'quorate_disk_free_bytes{directory="log"}')) < 4 * MIB)
  t.ok((await metric(machine, 'quorate_disk_free_bytes{directory="data"}')) > 4 * MIB)
  t.match(await machine.run('etcdctl put a b || true'), /database space exceeded/)
  await machine.run('rm /mnt/log/other')
  t.match(await machine.run(`${procedure}etcdctl put a b`), /OK\n$/)
  t.equal(await keysBelow(machine, '/live/'), 6 * transactions)
})
