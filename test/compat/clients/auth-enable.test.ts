// Streams that were opened before `auth enable`: strangers get nothing from after it, and rightful clients miss nothing.
import { Etcd3 } from 'etcd3'
import t from 'tap'
import { rejects } from '#support/match.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { connect, startEtcd } from '#src/index.ts'
import { openByCurl, openWebsocket } from '../../integration/gateway/streams.ts'
import { Caller, PATIENT, b, startProxy } from '../../integration/proxy/support.ts'
import { EtcdctlSession } from '../../support/etcdctl.ts'
import type { CallOptions, Stream } from '../../support/grpc-client.ts'
import type { RangeResponse } from '../../support/messages.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { secured } from '../../support/secure-cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const ENDED = { message: /UNAVAILABLE: etcdserver: authentication was enabled/ }
const ROOT = { name: 'root', password: 'secret' }
const FAST = ['--bcrypt-cost=4']
const VALUES = ['before', 'after1', 'after2', 'after3']

async function addRoot(caller: Caller): Promise<void> {
  await caller.call('Auth/UserAdd', ROOT)
  await caller.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
}

async function enable(caller: Caller): Promise<CallOptions> {
  await caller.call('Auth/AuthEnable')
  return { metadata: { token: (await caller.call<{ token: string }>('Auth/Authenticate', ROOT)).token } }
}

function opened<T>(caller: Caller, method: string, request: object): Stream<T> {
  const stream = caller.stream<T>(method)
  stream.send(request)
  return stream
}

const grant = async (caller: Caller): Promise<string> =>
  (await caller.call<{ ID: string }>('Lease/LeaseGrant', { TTL: 600 })).ID

const queued = (caller: Caller, name: string, count: number, as?: CallOptions): Promise<boolean> =>
  waitFor(`${count} keys of ${name}`, async () => {
    const { kvs } = await caller.call<RangeResponse>('KV/Range', { key: b(`${name}/`), range_end: b(`${name}0`) }, as)
    return kvs.length === count
  })

t.test('every stream of a stranger ends, and brings nothing from after it', async (t) => {
  const workbench = new Workbench(t)
  const { endpoint, url } = await workbench.start('quorate', { flags: [...FAST, '--max-request-bytes=100000'] })
  const caller = workbench.own(new Caller(endpoint))
  const { client: proxied } = await startProxy(workbench, endpoint, ['--experimental-leasing-prefix=leasing/'])
  await addRoot(caller)
  for (let i = 0; i < 150; i++) await caller.put(`large/${i}`, 'v'.repeat(60_000))
  const lease = await grant(caller)

  await caller.put('cached', 'before')
  await waitFor(
    'the cache',
    async () => (await proxied.get('cached')) && caller.get('leasing/cached').then((v) => v === ''),
  )
  const { leader } = await caller.call<{ leader: object }>('v3electionpb.Election/Campaign', {
    name: b('e'),
    lease,
    value: b('1'),
  })
  await caller.call('v3lockpb.Lock/Lock', { name: b('l'), lease })

  const [watch, proxiedWatch] = [await caller.watch('k'), await proxied.watch('k')]
  const quiet = await caller.watch('quiet')
  const observe = opened(caller, 'v3electionpb.Election/Observe', { name: b('e') })
  const keepAlive = opened(caller, 'Lease/LeaseKeepAlive', { ID: lease })
  await Promise.all([observe.next(), keepAlive.next()])
  const body = JSON.stringify({ create_request: { key: btoa('k') } })
  const json = [openByCurl(workbench, `${url}/v3/watch`, body), openWebsocket(workbench, `${url}/v3/watch`, [body])]
  for (const stream of json) await stream.take(1)
  const large = { key: b('large/'), range_end: b('large0') }
  const slow = [
    opened(caller, 'Maintenance/Snapshot', {}),
    opened(caller, 'KV/RangeStream', large),
    opened(caller, 'KV/RangeStream', { ...large, sort_target: 'MOD' }),
  ]
  for (const stream of slow) stream.pause()
  const waits = [
    caller.attempt('v3lockpb.Lock/Lock', { name: b('l'), lease: await grant(caller) }),
    caller.attempt('v3electionpb.Election/Campaign', { name: b('e'), lease: await grant(caller) }),
  ]
  for (const name of ['l', 'e']) await queued(caller, name, 2)

  const root = await enable(caller)
  await caller.put('k', 'secret', root)
  await caller.call('v3electionpb.Election/Proclaim', { leader, value: b('secret') }, root)
  keepAlive.send({ ID: lease })
  for (const stream of [watch, quiet, observe, keepAlive]) await rejects(t, stream.next(), ENDED)
  await t.rejects(proxiedWatch.next(), /UNAVAILABLE: grpc-proxy: cannot resume a watch/)
  for (const stream of json)
    t.match(JSON.stringify((await stream.take(2))[1]), /^{"error":.*authentication was enabled/)
  for (const outcome of await Promise.all(waits))
    t.match(outcome.ok || outcome.failure.message, /UNAVAILABLE: etcdserver: authentication was enabled/)
  for (const name of ['l', 'e']) await queued(caller, name, 1, root)
  for (const stream of slow) {
    stream.resume()
    const toEnd = async (): Promise<void> => {
      while ((await stream.next()) !== undefined);
    }
    await rejects(t, toEnd(), ENDED)
  }
  // The proxy's lease, after which it would drop the key anyway, lasts for a minute.
  const isRefused = async (): Promise<boolean> => !(await proxied.attempt('KV/Range', { key: b('cached') })).ok
  await waitFor('the proxy to drop its cache', isRefused, { timeoutMs: 15_000 })
  await t.rejects(caller.watch('k'), /user name is empty/)
})

t.test('our client and etcdctl resume with their password', { skip: missingReference('3.7') }, async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate', { flags: FAST })
  const caller = workbench.own(new Caller(server.endpoint))
  const proxy = await startProxy(workbench, server.endpoint)
  await addRoot(caller)
  const from = await caller.put('k', VALUES[0]!)
  const watchers = []
  for (const { endpoint } of [server, proxy]) {
    const go = workbench.own(new EtcdctlSession(endpoint, ['--user=root:secret', 'watch', `--rev=${from}`, 'k']))
    const watch = workbench.own(await connect({ endpoints: [endpoint], user: ROOT, ...PATIENT })).watch('k', { from })
    await go.expect(/before/)
    t.equal((await watch.next()).value?.value, VALUES[0])
    watchers.push({ go, watch })
  }
  const root = await enable(caller)
  for (const value of VALUES.slice(1)) await caller.put('k', value, root)
  for (const { go, watch } of watchers) {
    for (const value of VALUES.slice(1)) t.equal((await watch.next()).value?.value, value)
    await go.expect(/after3/)
    t.same(go.stdout.match(/before|after\d/g), VALUES)
  }
})

// etcd3 cannot be given a password while authentication is off.
t.test('with a certificate, etcd3 resumes, and a lock and an observer go on', async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  const options = secured(lab, { size: 1, flags: FAST })
  lab.certificate('ca', 'root')
  const tls = { ca: lab.read('ca.crt'), cert: lab.read('root.crt'), key: lab.read('root.key') }
  const { endpoint, clientUrl } = (await workbench.startCluster(options)).running[0]!
  const caller = workbench.own(new Caller(endpoint, { tls }))
  await addRoot(caller)
  const etcd3 = new Etcd3({
    hosts: clientUrl,
    credentials: { rootCertificate: tls.ca, certChain: tls.cert, privateKey: tls.key },
    grpcOptions: { 'grpc.ssl_target_name_override': 'localhost' },
  })
  const watcher = await workbench.own(etcd3).watch().key('k').create()
  workbench.own({ close: () => watcher.cancel() })
  const seen: string[] = []
  watcher.on('put', ({ value }) => seen.push(String(value))).on('connected', () => seen.push('resumed'))
  await caller.put('k', VALUES[0]!)
  const { key } = await caller.call<{ key: Buffer }>('v3lockpb.Lock/Lock', { name: b('l') })
  const waiting = caller.attempt('v3lockpb.Lock/Lock', { name: b('l') })
  const { leader } = await caller.call<{ leader: object }>('v3electionpb.Election/Campaign', {
    name: b('e'),
    value: b('1'),
  })
  const observe = opened<{ kv: { value: Buffer } }>(caller, 'v3electionpb.Election/Observe', { name: b('e') })
  await observe.next()
  await queued(caller, 'l', 2)

  await caller.call('Auth/AuthEnable')
  for (const value of VALUES.slice(1)) await caller.put('k', value)
  await waitFor('the last event', () => seen.includes('after3'), PATIENT)
  t.same(seen, ['before', 'resumed', 'after1', 'after2', 'after3'])
  await caller.call('v3electionpb.Election/Proclaim', { leader, value: b('2') })
  t.equal(String((await observe.next())!.kv.value), '2')
  await caller.call('v3lockpb.Lock/Unlock', { key })
  t.ok((await waiting).ok)
})

t.test('the embedded client goes on', async (t) => {
  const { client } = new Workbench(t).own(await startEtcd())
  const watch = client.watch('k')
  await watch.ready
  await client.auth.addUser('root', 'secret')
  await client.auth.grantRole('root', 'root')
  await client.auth.enable()
  await client.put('k', 'v')
  t.equal((await watch.next()).value?.value, 'v')
})
