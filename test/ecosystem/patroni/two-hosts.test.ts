// Patroni on two hosts, each with PostgreSQL and a member, and a witness in MinIO. Every connection that leaves a host
// passes a relay, so a host can fall silent as one without power does. A client writes to both databases throughout.
//
// Debian's Patroni 3.0.2 does not serve here. It writes the leader key without a condition if its cache names it as the
// leader, and so can take the key from its successor when a link heals.
//
// It is outside the gate because the gate installs neither PostgreSQL nor Patroni nor MinIO.
//
// Runs: release, alone
// Needs: patroni-4, initdb, minio
import t from 'tap'
import { type Relay, relayTo } from '../../integration/embed/relay.ts'
import { type ClusterMember, freeAddress } from '../../support/cluster.ts'
import { ObjectStorage, storageEnvironment } from '../../support/object-storage.ts'
import { delay, waitFor } from '../../support/wait.ts'
import { WITNESS_FLAG, waitProtected, witnessOf } from '../../support/witness.ts'
import { Workbench } from '../../support/workbench.ts'
import { PatroniNode } from './node.ts'

const WRITE_PAUSE_MS = 200

interface Host {
  readonly member: ClusterMember
  readonly node: PatroniNode
  readonly bucket: Relay
}

/** Times of an insert that PostgreSQL has acknowledged. */
interface Write {
  readonly host: Host
  readonly sentMs: number
  readonly doneMs: number
}

const workbench = new Workbench(t)
const storage = await ObjectStorage.startMinio(workbench)
/** Relays between the hosts: for the members, for replication, and for Patroni's API. */
const link: Relay[] = []

/** Returns the port at which the other host reaches `port`. */
async function throughLink(port: number): Promise<number> {
  const relay = workbench.own(await relayTo(`http://127.0.0.1:${port}`))
  link.push(relay)
  return Number(new URL(relay.endpoint).port)
}

async function startHosts(members: readonly ClusterMember[], initialCluster: string): Promise<Host[]> {
  const start = async (member: ClusterMember): Promise<Host> => {
    const bucket = workbench.own(await relayTo(storage.directUrl))
    await member.start({ initialCluster, env: storageEnvironment(bucket.endpoint, workbench.directory()) })
    // Client ports have no relay, so each Patroni must keep to the member of its host.
    const etcd3 = { hosts: [member.endpoint], use_proxies: true }
    const advertise = async (port: number): Promise<string> => `127.0.0.1:${await throughLink(port)}`
    const node = await PatroniNode.start(workbench, `pg-${member.name}`, etcd3, { advertise, release: 'patroni-4' })
    return { member, bucket, node }
  }
  return Promise.all(members.map(start))
}

const addresses = await Promise.all(
  [await freeAddress(), await freeAddress()].map(async ({ client, peer }) => ({
    client,
    peer: await throughLink(peer),
    peerBehindProxy: peer,
  })),
)
const cluster = await workbench.makeCluster({ kind: 'quorate', size: 2, addresses, flags: [WITNESS_FLAG] })
const hosts = await startHosts(cluster.members, cluster.initialCluster())

const detail = (): string =>
  hosts.map(({ node, member }) => `\n--- ${node.name}\n${node.log.slice(-4000)}\n${member.log.slice(-2000)}`).join('')
const wait = <T>(what: string, probe: () => Promise<T | undefined | false>): Promise<T> =>
  waitFor(what, probe, { intervalMs: 200, detail })
const partnerOf = (host: Host): Host => hosts.find((other) => other !== host)!
const findHost = async (isIt: (host: Host) => Promise<boolean>): Promise<Host | undefined> =>
  hosts[(await Promise.all(hosts.map(isIt))).indexOf(true)]

const first = await wait('primary', () => findHost(({ node }) => node.isPrimary()))
const second = partnerOf(first)
await first.node.sql('CREATE TABLE writes (id int); CREATE TABLE marks (id int)')

const writes: Write[] = []
let isWriting = true
const writers = hosts.map(async (host) => {
  for (; isWriting; await delay(WRITE_PAUSE_MS)) {
    const sentMs = performance.now()
    if ((await host.node.sql('INSERT INTO writes VALUES (0)')) === '')
      writes.push({ host, sentMs, doneMs: performance.now() })
  }
})
const writing = workbench.own({ close: () => ((isWriting = false), Promise.all(writers)) })

/** The hosts that should have been primary, in order. */
const primaries = [first]
let marks = 0

/** Waits until the other host replicates the primary's newest row, `leader` leads, and either host may fail. */
async function settle(leader: Host): Promise<void> {
  const primary = primaries.at(-1)!
  const { node } = partnerOf(primary)
  await wait('a new row', async () => (await primary.node.sql(`INSERT INTO marks VALUES (${marks + 1})`)) === '')
  marks++
  await wait('all rows on the replica', async () => {
    return (await node.isReplica()) && (await node.sql('SELECT count(*) FROM marks')) === `${marks}`
  })
  await cluster.lead(leader.member)
  await waitProtected(cluster.members)
}

async function awaitTakeover(host: Host): Promise<string> {
  const startMs = performance.now()
  await wait(`write at ${host.node.name}`, async () =>
    writes.some((write) => write.host === host && write.sentMs > startMs),
  )
  if (primaries.at(-1) !== host) primaries.push(host)
  return `note: ${host.node.name} took writes after ${((performance.now() - startMs) / 1000).toFixed(1)} s`
}

function hang(relays: readonly Relay[]): void {
  for (const relay of relays) relay.hang()
}

function heal(): void {
  for (const relay of [...link, ...hosts.map(({ bucket }) => bucket)]) relay.heal()
}

t.test("the other takes over when the primary's host is switched off, and is followed when that returns", async (t) => {
  await settle(first)
  hang([...link, first.bucket])
  await Promise.all([first.member.kill(), first.node.kill()])
  t.comment(await awaitTakeover(second))
  t.equal((await witnessOf(second.member))?.state, 'alone')
  heal()
  first.node.restart()
  await first.member.start()
  await settle(second)
})

// Its member leads, and so would win the witness if it reached the bucket.
t.test("the other takes over when the primary's host is cut off from partner and bucket", async (t) => {
  hang([...link, second.bucket])
  t.comment(await awaitTakeover(first))
  t.equal((await witnessOf(first.member))?.state, 'alone')
  await wait(
    'former primary that only reads',
    async () => (await second.node.sql('SELECT pg_is_in_recovery()')) === 't',
  )
  heal()
  await settle(second)
})

// The replica's member leads, and normally wins. So the primary must step down although it reaches the bucket.
t.test('when only the link is cut, the host whose member has the witness is primary', async (t) => {
  hang(link)
  const isAlone = async ({ member }: Host): Promise<boolean> => (await witnessOf(member))?.state === 'alone'
  const winner = await wait('claim', () => findHost(isAlone))
  t.comment(await awaitTakeover(winner))
  t.notOk(await isAlone(partnerOf(winner)))
  heal()
  await settle(winner)
})

t.test('two primaries never accepted writes at the same time', async (t) => {
  await writing.close()
  const ordered = writes.toSorted((a, b) => a.sentMs - b.sentMs)
  const changes = ordered.flatMap((write, i) => (write.host === ordered[i - 1]?.host ? [] : [{ write, i }]))
  t.same(
    changes.map(({ write }) => write.host.node.name),
    primaries.map(({ node }) => node.name),
  )
  for (const { write, i } of changes.slice(1)) {
    const gapMs = write.sentMs - ordered[i - 1]!.doneMs
    t.ok(gapMs > 0, `${write.host.node.name} began ${Math.round(gapMs)} ms after the other had ended`)
  }
})
