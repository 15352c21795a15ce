// Discovery by SRV records, for members together with real etcd, and for clients. Everything runs in a separate network
// namespace.
//
// Needs: etcd, etcdctl
import { join } from 'node:path'
import t from 'tap'
import type { Zone } from '#support/host/dns.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { type Child, type ChildOptions, cleanEnvironment } from '../../support/child.ts'
import { OwnNetwork, missingOwnNetwork } from '../../support/own-network.ts'
import { mustFindTool } from '../../support/repository.ts'
import { READY_LINE, type ServerKind, serverCommand } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const DOMAIN = 'quorate.test'
const MIXED = 'mixed.test'
const SECURE = 'secure.test'
const BOTH = 'both.test'
const AUTO = 'auto.test'
const AUTO_RECORDS = `_etcd-server._tcp.${AUTO}`
/** All hosts are on the loopback interface, each with its own address. */
const HOSTS = {
  'a.quorate.test': '127.0.0.11',
  'b.quorate.test': '127.0.0.12',
  'c.quorate.test': '127.0.0.13',
  'd.mixed.test': '127.0.0.14',
  'e.mixed.test': '127.0.0.15',
  'f.secure.test': '127.0.0.16',
  'g.secure.test': '127.0.0.17',
  'h.auto.test': '127.0.0.18',
  'i.auto.test': '127.0.0.19',
  'j.auto.test': '127.0.0.20',
}
const recordsOf = (domain: string, port: number) =>
  Object.keys(HOSTS)
    .filter((host) => host.endsWith(domain))
    .map((host) => ({ host, port }))
const ZONE: Zone = {
  hosts: HOSTS,
  services: {
    [AUTO_RECORDS]: recordsOf(AUTO, 2380),
    [`_etcd-server._tcp.${DOMAIN}`]: recordsOf(DOMAIN, 2380),
    [`_etcd-client._tcp.${DOMAIN}`]: recordsOf(DOMAIN, 2379),
    [`_etcd-client._tcp.${BOTH}`]: [{ host: 'a.quorate.test', port: 2379 }],
    [`_etcd-client-ssl._tcp.${BOTH}`]: [{ host: 'a.quorate.test', port: 2378 }],
    [`_etcd-server-blue._tcp.${MIXED}`]: recordsOf(MIXED, 2380),
    [`_etcd-server-ssl._tcp.${SECURE}`]: recordsOf(SECURE, 2380),
  },
}

interface Line {
  readonly level: string
  readonly msg: string
  readonly error?: string
  readonly node?: string
  readonly [field: string]: unknown
}

const linesOf = (log: string): Line[] =>
  log.split('\n').flatMap((line) => (line.startsWith('{') ? [JSON.parse(line) as Line] : []))

t.test('discovers by SRV records', { skip: missingOwnNetwork() }, async (t) => {
  const workbench = new Workbench(t)
  const { [AUTO_RECORDS]: _later, ...services } = ZONE.services
  const network = await OwnNetwork.open(workbench, { ...ZONE, services })
  const directory = workbench.directory()
  const run = (path: string, args: readonly string[], options?: ChildOptions): Child =>
    workbench.spawn(...network.command(path, args), options)

  const member = (kind: ServerKind, host: keyof typeof HOSTS, ...flags: string[]): Child => {
    const [path, firstArgs] = serverCommand(kind)
    const [name = ''] = host.split('.')
    return run(path, [
      ...firstArgs,
      ...['--name', name, '--data-dir', join(directory, name)],
      ...[`--listen-peer-urls=http://${HOSTS[host]}:2380`, `--listen-client-urls=http://${HOSTS[host]}:2379`],
      ...[`--initial-advertise-peer-urls=http://${host}:2380`, `--advertise-client-urls=http://${host}:2379`],
      ...flags,
    ])
  }

  const ready = async (child: Child): Promise<void> => {
    await waitFor('a member to be ready', () => child.stderr.includes(READY_LINE) || !child.running, {
      detail: () => child.stderr.slice(-4000),
    })
    if (!child.running) throw new Error(child.stderr.slice(-4000))
  }

  const etcdctl = async (...args: string[]): Promise<string> => {
    const child = run(mustFindTool('etcdctl'), [`--discovery-srv=${DOMAIN}`, '--insecure-discovery', ...args])
    const { code } = await child.exited
    return code === 0 ? child.stdout : child.stderr
  }

  await t.test('three members form a cluster, and clients reach it', async (t) => {
    const flag = `--discovery-srv=${DOMAIN}`
    const members = (['a', 'b', 'c'] as const).map((name) => member('quorate', `${name}.quorate.test`, flag))
    await Promise.all(members.map(ready))
    t.equal(await etcdctl('put', 'k', 'v'), 'OK\n')
    t.equal((await etcdctl('member', 'list')).split('\n').filter((line) => line.includes('started')).length, 3)

    const listenAddr = '127.0.0.1:23790'
    const [main, mainArgs] = serverCommand('quorate')
    const own = run(main, [
      ...mainArgs,
      'endpoint',
      'health',
      '-d',
      DOMAIN,
      '--dial-timeout=60s',
      '--command-timeout=60s',
    ])
    await own.exited
    t.match(own.stdout, /^(?:http:\/\/[abc]\.quorate\.test:2379 is healthy.*\n){3}$/, own.stderr)

    // Authentication is off, so a command succeeds exactly if it has sent its login.
    const login = async (...args: string[]): Promise<string> => {
      const child = run(main, [...mainArgs, 'get', 'k', '--print-value-only', '--user=u:p', ...args])
      await child.exited
      return child.stdout || child.stderr
    }
    const patient = ['--dial-timeout=60s', '--command-timeout=60s']
    const [plain, mixed, wanted, asked] = await Promise.all([
      login('-d', DOMAIN, ...patient),
      login('-d', BOTH),
      login('-d', DOMAIN, '--insecure-transport=false'),
      login('-d', BOTH, '--endpoints=http://a.quorate.test:2379', ...patient),
    ])
    t.same([plain, asked], ['v\n', 'v\n'])
    for (const text of [mixed, wanted]) t.match(text, /it has no TLS, so it gets no password/)

    const flags = [flag, '--insecure-discovery', `--listen-addr=${listenAddr}`]
    const gateway = run(main, [...mainArgs, 'gateway', 'start', ...flags])
    await waitFor('the gateway', () => gateway.stderr.includes('ready to proxy client requests'))
    const through = run(mustFindTool('etcdctl'), [`--endpoints=${listenAddr}`, 'get', 'k', '--print-value-only'])
    await through.exited
    t.equal(through.stdout, 'v\n', through.stderr)

    const [first] = members as [Child]
    await first.terminate()
    const again = member('quorate', 'a.quorate.test', '--discovery-srv=gone.test')
    await t.resolves(ready(again), 'a restart asks nobody')
    await Promise.all([again, ...members].map((child) => child.kill()))
  })

  await t.test('members in state auto wait for names and records that appear later', async (t) => {
    const names = ['h', 'i', 'j'] as const
    const flags = [`--discovery-srv=${AUTO}`, '--initial-cluster-state=auto', '--quorate-expect=3']
    const [first, second, third] = names.map((name) => member('quorate', `${name}.auto.test`, ...flags)) as [
      Child,
      Child,
      Child,
    ]
    const says = (child: Child, text: RegExp): Promise<boolean> =>
      waitFor(String(text), () => text.test(child.stderr), { detail: () => child.stderr.slice(-4000) })
    await says(first, /"waiting".*error setting up initial cluster/)
    const records = ZONE.services[AUTO_RECORDS]!
    network.change({ ...ZONE, services: { ...ZONE.services, [AUTO_RECORDS]: records.slice(0, 2) } })
    await says(first, /2 initial members are known, and 3 are expected/)
    t.notMatch(first.stderr + second.stderr, /bootstrapping a new cluster/)
    // The name of the last member is unknown at first.
    const { 'j.auto.test': address, ...known } = HOSTS
    network.change({ hosts: known, services: ZONE.services })
    await says(third, /"waiting"/)
    t.notMatch(first.stderr + second.stderr, /bootstrapping a new cluster/)
    network.change({ hosts: { ...known, 'j.auto.test': address }, services: ZONE.services })
    await Promise.all([first, second, third].map(ready))
    await Promise.all([first, second, third].map((child) => child.kill()))
  })

  await t.test('certificates must contain the domain when no CA is given', { skip: missingOpenssl }, async (t) => {
    const lab = workbench.own(new CertificateLab())
    lab.createCa('ca')
    lab.certificate('ca', 'peer', { names: `DNS:${SECURE}` })
    const env = { ...cleanEnvironment(), NODE_EXTRA_CA_CERTS: lab.path('ca.crt') }
    const [path, firstArgs] = serverCommand('quorate')
    const start = async (): Promise<Child[]> => {
      const members = (['f', 'g'] as const).map((name) => {
        const host = `${name}.${SECURE}` as const
        return run(
          path,
          [
            ...[...firstArgs, '--name', name, '--data-dir', join(directory, name), `--discovery-srv=${SECURE}`],
            ...[`--listen-peer-urls=https://${HOSTS[host]}:2380`, `--initial-advertise-peer-urls=https://${host}:2380`],
            ...[`--listen-client-urls=http://${HOSTS[host]}:2379`, `--advertise-client-urls=http://${host}:2379`],
            ...['--peer-cert-file', lab.path('peer.crt'), '--peer-key-file', lab.path('peer.key')],
          ],
          { env },
        )
      })
      await Promise.all(members.map(ready))
      return members
    }
    // Being ready needs both members.
    const members = await start()
    await Promise.all(members.map((child) => child.kill()))
    const again = await start()
    t.ok(
      again.every(({ running }) => running),
      'after a restart too',
    )
    await Promise.all(again.map((child) => child.kill()))
  })

  await t.test('real etcd and quorate form the same cluster from the same records', async (t) => {
    const flags = [`--discovery-srv=${MIXED}`, '--discovery-srv-name=blue']
    const both = [member('reference', 'd.mixed.test', ...flags), member('quorate', 'e.mixed.test', ...flags)]
    const found = await Promise.all(
      both.map(async (child) => {
        const line = await waitFor(
          'the cluster',
          () => linesOf(child.stderr).find(({ msg }) => msg === 'starting local member'),
          { detail: () => child.stderr.slice(-4000) },
        )
        const lines = linesOf(child.stderr)
        const lookups = lines.filter(({ msg }) => /SRV|got bootstrap from DNS/.test(msg))
        return { clusterId: line['cluster-id'], told: lookups.map(({ level, msg }) => `${level} ${msg}`) }
      }),
    )
    t.same(found[1], found[0])
    await Promise.all(both.map((child) => child.kill()))
  })

  await t.test('unusable records fail the start, as in etcd', async (t) => {
    const outcomeOf = async (kind: ServerKind, ...flags: string[]): Promise<unknown> => {
      const child = member(kind, 'd.mixed.test', `--data-dir=${workbench.directory()}`, ...flags)
      const { code } = await child.exited
      const last = linesOf(child.stderr).find(({ level }) => level === 'fatal')
      return { code, msg: last?.msg, error: last?.error }
    }
    for (const flag of [`--discovery-srv=${DOMAIN}`, '--discovery-srv=gone.test']) {
      const [theirs, ours] = await Promise.all([outcomeOf('reference', flag), outcomeOf('quorate', flag)])
      t.same(ours, theirs, flag)
    }
  })
})
