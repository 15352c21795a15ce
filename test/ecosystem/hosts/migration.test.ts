// Three machines run etcd with TLS under the unit of Debian's etcd-server. They move to the executable under load, as
// docs/operating/migration.md says, by a new /usr/bin/etcd and `systemctl restart`. Then they all reboot.
//
// Runs: release
// Needs: debian machine, etcd 3.7, etcdctl 3.7
import { execFileSync } from 'node:child_process'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { GrpcClient } from '../../support/grpc-client.ts'
import { Ledger } from '../../support/ledger.ts'
import { mustFindTool } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Machine } from './machine.ts'
import { Network } from './network.ts'
import { ETCD_VERSION, executableUnderTest, installDebianEtcd, unitState } from './software.ts'

const NAMES = ['m1', 'm2', 'm3']
/** This member writes to the journal's socket; the others to standard error, which is the default. */
const JOURNAL_MEMBER = 'm1'
const DATA_DIRECTORY = '/var/lib/etcd/default'
/** The flags that audits such as the CIS benchmark look for in the output of `ps`. */
const FLAGS = '--client-cert-auth=true --peer-client-cert-auth=true'
const CLIENT_FLAGS = '--cacert=/etc/etcd/ca.crt --cert=client.crt --key=client.key'
const WRITES_PER_STEP = 100
/** "Nearly equal" indexes, while the writes go on. */
const LAG_MAX = 100
/** `journalctl -p warning` shows priorities up to 4. */
const PRIORITIES = { warn: [4], info: [6] }

interface Status {
  readonly Status: {
    readonly header: { readonly revision: number; readonly member_id: string }
    readonly leader: string
    readonly raftTerm: number
    readonly raftIndex: number
  }
}

const workbench = new Workbench(t)
const executable = executableUnderTest(workbench)
const pki = workbench.directory()
const network = await Network.open(workbench)
const members = await Promise.all(
  NAMES.map(async (name) => {
    const machine = await Machine.boot(workbench, name)
    const address = network.connect(machine)
    return { name, machine, address, target: await network.reach(address, 2379) }
  }),
)
type Member = (typeof members)[number]

execFileSync(executable, [
  'cert',
  'create',
  '--dir',
  pki,
  '--client',
  'client',
  ...members.map((m) => `${m.name}=${m.address}`),
])
const [ca, cert, key] = ['ca.crt', 'client.crt', 'client.key'].map((name) => readFileSync(join(pki, name)))
const dial = ({ target }: Member): GrpcClient => new GrpcClient(target, { tls: { ca: ca!, cert: cert!, key: key! } })

const settingsOf = ({ name, address }: Member): string => `
DAEMON_ARGS="${FLAGS}"
ETCD_INITIAL_CLUSTER=${members.map((each) => `${each.name}=https://${each.address}:2380`).join()}
ETCD_LISTEN_PEER_URLS=https://${address}:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=https://${address}:2380
ETCD_LISTEN_CLIENT_URLS=https://${address}:2379
ETCD_ADVERTISE_CLIENT_URLS=https://${address}:2379
ETCD_TRUSTED_CA_FILE=/etc/etcd/ca.crt
ETCD_CERT_FILE=/etc/etcd/server.crt
ETCD_KEY_FILE=/etc/etcd/server.key
ETCD_PEER_TRUSTED_CA_FILE=/etc/etcd/ca.crt
ETCD_PEER_CERT_FILE=/etc/etcd/peer.crt
ETCD_PEER_KEY_FILE=/etc/etcd/peer.key
${name === JOURNAL_MEMBER ? 'ETCD_LOG_OUTPUTS=systemd/journal' : ''}`

async function install(member: Member): Promise<void> {
  const { name, machine } = member
  await installDebianEtcd(machine)
  await machine.copy(mustFindTool('etcdctl', ETCD_VERSION), '/usr/bin/etcdctl', '755')
  await machine.copy(executable, '/usr/local/bin/quorate', '755')
  for (const file of readdirSync(join(pki, name))) await machine.copy(join(pki, name, file), `/etc/etcd/${file}`, '600')
  for (const file of ['client.crt', 'client.key']) await machine.copy(join(pki, file), `/root/${file}`, '600')
  await machine.run(`chown -R etcd: /etc/etcd; echo '${settingsOf(member)}' >>/etc/default/etcd`)
}

const etcdctl = ({ machine, address }: Member, command: string): Promise<string> =>
  machine.run(`etcdctl ${CLIENT_FLAGS} --endpoints=https://${address}:2379 --command-timeout=60s ${command}`)

/** Member IDs become strings, since they exceed 53 bits. */
const statusesAt = async (member: Member, flags = ''): Promise<Status['Status'][]> => {
  const text = await etcdctl(member, `endpoint status -w json ${flags}`)
  return (JSON.parse(text.replace(/"(member_id|leader)":(\d+)/g, '"$1":"$2"')) as Status[]).map(({ Status }) => Status)
}

/** The check of the manual: one term, nearly equal indexes, no alarm, one hash. */
async function checkCluster(t: Test, member: Member): Promise<void> {
  const statuses = await waitFor(
    'one term and nearly equal indexes',
    async () => {
      const all = await statusesAt(member, '--cluster')
      const indexes = all.map(({ raftIndex }) => raftIndex)
      const isOneTerm = new Set(all.map(({ raftTerm }) => raftTerm)).size === 1
      return isOneTerm && Math.max(...indexes) - Math.min(...indexes) <= LAG_MAX && all
    },
    { intervalMs: 500 },
  )
  t.equal(await etcdctl(member, 'alarm list'), '', 'no alarm')
  const revision = Math.min(...statuses.map(({ header }) => header.revision))
  const hashes = JSON.parse(await etcdctl(member, `endpoint hashkv --cluster --rev=${revision} -w json`)) as {
    HashKV: { hash: number }
  }[]
  t.same(
    hashes.map(({ HashKV }) => HashKV.hash),
    NAMES.map(() => hashes[0]!.HashKV.hash),
    'one hash',
  )
}

/** The manual's check before each step. It also fails while a member lags, and then says to wait. */
async function waitUntilReplaceable({ name, machine, address }: Member): Promise<void> {
  const check = `quorate status --before-replacing ${name} ${CLIENT_FLAGS} --endpoints=https://${address}:2379 2>&1`
  let output = ''
  await waitFor(
    `permission to replace ${name}`,
    async () => {
      const { code, stdout } = await machine.attempt(check)
      output = stdout
      return code === 0
    },
    { intervalMs: 1000, detail: () => output },
  )
}

const isLeader = async (member: Member): Promise<boolean> => {
  const { header, leader } = (await statusesAt(member))[0]!
  return header.member_id === leader
}

/** Returns what an operator sees of the process and its unit. */
async function appearanceOf({ machine }: Member): Promise<object> {
  const unit = await unitState(machine, 'etcd', 'ActiveState', 'Type', 'NotifyAccess', 'NRestarts', 'DropInPaths')
  const processes = await machine.run('ps --user etcd --no-headers -o comm,args | tr -s " "')
  return { ...unit, processes }
}
/** With this type and access, only READY=1 from the main process makes a unit active. */
const APPEARANCE = {
  ActiveState: 'active',
  Type: 'notify',
  NotifyAccess: 'main',
  NRestarts: '0',
  DropInPaths: '',
  processes: `etcd /usr/bin/etcd ${FLAGS}`,
}

/** Provokes a warning, and returns the journal's priorities for the warnings and info lines of the running process. */
async function prioritiesOf({ machine, address }: Member): Promise<Record<'warn' | 'info', number[]>> {
  await machine.attempt(`curl --cacert /etc/etcd/ca.crt https://${address}:2379/version`)
  const { MainPID } = await unitState(machine, 'etcd', 'MainPID')
  const query = `journalctl --boot --all --unit=etcd _PID=${MainPID} --output=json --output-fields=MESSAGE,PRIORITY`
  const entries = await waitFor(
    'the warning about a client without a certificate',
    async () => {
      const text = await machine.run(query)
      return text.includes('rejected connection') && text.split('\n')
    },
    { intervalMs: 200 },
  )
  const parsed = entries.map((entry) => JSON.parse(entry) as { MESSAGE: string; PRIORITY: string })
  const of = (level: string): number[] => [
    ...new Set(parsed.filter(({ MESSAGE }) => MESSAGE.includes(`"level":"${level}"`)).map((e) => Number(e.PRIORITY))),
  ]
  return { warn: of('warn'), info: of('info') }
}

/** The member runs the executable, and looks like etcd. Differs: lines on standard error have priorities too. */
async function checkReplaced(t: Test, member: Member): Promise<void> {
  const { name, machine } = member
  await machine.run('cmp /usr/local/bin/quorate /proc/$(systemctl show etcd --property=MainPID --value)/exe')
  t.same(await appearanceOf(member), APPEARANCE, `${name}: the unit and the process`)
  t.same(await prioritiesOf(member), PRIORITIES, `${name}: priorities in the journal`)
  t.equal(await machine.run(`ls -A ${DATA_DIRECTORY}`), 'member', `${name}: the data directory`)
  t.equal(await machine.run(`find ${DATA_DIRECTORY}/member -perm /077 -printf '%m %p\\n'`), '', `${name}: modes`)
  t.equal(await machine.run('dpkg --verify etcd-server | grep -F .service || true'), '', `${name}: Debian's unit`)
}

const ledger = new Ledger({ lanes: 4, valueBytes: 256, pauseMs: 50 })

await Promise.all(members.map(install))
await Promise.all(members.map(({ machine }) => machine.run('systemctl start etcd')))
const writer = workbench.own(ledger.startWriting(members.map((member) => ({ client: workbench.own(dial(member)) }))))

await t.test("etcd runs under Debian's unit", async (t) => {
  await ledger.progress(WRITES_PER_STEP)
  for (const member of members) {
    t.same(await appearanceOf(member), APPEARANCE, `${member.name}: the unit and the process`)
    const priorities = member.name === JOURNAL_MEMBER ? PRIORITIES : { ...PRIORITIES, warn: PRIORITIES.info }
    t.same(await prioritiesOf(member), priorities, `${member.name}: priorities in the journal`)
  }
})

const waiting = [...members]
for (const step of ['first', 'second', 'last']) {
  await t.test(`the ${step} member moves to the executable by a new file and a restart`, async (t) => {
    const leads = await Promise.all(waiting.map(isLeader))
    const member = waiting.splice(Math.max(0, leads.indexOf(false)), 1)[0]!
    await checkCluster(t, member)
    if (await isLeader(member)) {
      const [successor] = await statusesAt(members.find((other) => other !== member)!)
      await etcdctl(member, `move-leader ${BigInt(successor!.header.member_id).toString(16)}`)
    }
    await waitUntilReplaceable(member)
    await member.machine.run('install /usr/local/bin/quorate /usr/bin/etcd; systemctl restart etcd')
    await ledger.progress(WRITES_PER_STEP)
    await checkReplaced(t, member)
  })
}

await t.test('all machines reboot under load, and their members return', async (t) => {
  await checkCluster(t, members[0]!)
  await Promise.all(members.map(({ machine }) => machine.reboot()))
  await ledger.progress(WRITES_PER_STEP)
  for (const member of members) await checkReplaced(t, member)
  await checkCluster(t, members[0]!)
})

await t.test('each member has every acknowledged write', async (t) => {
  await writer.close()
  for (const member of members)
    t.same(await ledger.lostOn({ dial: () => dial(member) }), [], `${member.name}: ${ledger.size} writes`)
})
