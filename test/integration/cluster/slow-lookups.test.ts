// Members whose name server does not respond for some domain. Everything runs in a separate network namespace.
import { join } from 'node:path'
import t from 'tap'
import type { Child } from '../../support/child.ts'
import { OwnNetwork, missingOwnNetwork } from '../../support/own-network.ts'
import { READY_LINE, serverCommand } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const HOSTS = { 'm0.quorate.test': '127.0.0.10', 'm1.quorate.test': '127.0.0.11' }
const RESOLVER = 'search silent.test\noptions ndots:5 timeout:3\n'
const urlOf = (i: number): string => `http://m${i}.quorate.test:2380`

t.test('members bootstrap and join although each lookup is slow', { skip: missingOwnNetwork() }, async (t) => {
  const workbench = new Workbench(t)
  const network = await OwnNetwork.open(
    workbench,
    { hosts: HOSTS, services: {}, silentDomain: 'silent.test' },
    RESOLVER,
  )
  const directory = workbench.directory()
  const [path, firstArgs] = serverCommand('quorate')
  const launch = (i: number): Child => {
    const flags = [
      ...[
        `--name=m${i}`,
        `--data-dir=${join(directory, `m${i}`)}`,
        '--initial-cluster-state=auto',
        '--quorate-expect=1',
      ],
      // The third name does not exist.
      `--initial-cluster=${[0, 1, 2].map((other) => `m${other}=${urlOf(other)}`).join()}`,
      ...[`--initial-advertise-peer-urls=${urlOf(i)}`, `--listen-peer-urls=http://127.0.0.1${i}:2380`],
      ...['listen', 'advertise'].map((flag) => `--${flag}-client-urls=http://127.0.0.1${i}:2379`),
    ]
    return workbench.spawn(...network.command(path, [...firstArgs, ...flags]))
  }
  const members = [0, 1].map(launch)
  await waitFor('both members', () => members.every(({ stderr }) => stderr.includes(READY_LINE)), {
    timeoutMs: 90_000,
    detail: () => members.map(({ stderr }) => stderr.slice(-2000)).join('\n'),
  })
  t.match(members[1]!.stderr, /joined a running cluster/)
})

t.test('a majority forms a cluster while lookups of the others hang', { skip: missingOwnNetwork() }, async (t) => {
  const workbench = new Workbench(t)
  const zone = { hosts: { 'm2.quorate.test': '127.0.0.12' }, services: {}, silentDomain: 'silent.test' }
  const hosts = '127.0.0.10 m0.listed.test\n127.0.0.11 m1.listed.test\n'
  const network = await OwnNetwork.open(workbench, zone, 'options timeout:30 attempts:5\n', hosts)
  const names = ['m0.listed.test', 'm1.listed.test.', 'm2.quorate.test', 'a.silent.test', 'b.silent.test']
  const urls = names.map((name) => `http://${name}:2380`)
  const directory = workbench.directory()
  const [path, firstArgs] = serverCommand('quorate')
  const members = [0, 1, 2].map((i) => {
    const flags = [
      ...[`--name=m${i}`, `--data-dir=${join(directory, `m${i}`)}`],
      `--initial-cluster=${urls.map((url, other) => `m${other}=${url}`).join()}`,
      ...[`--initial-advertise-peer-urls=${urls[i]}`, `--listen-peer-urls=http://127.0.0.1${i}:2380`],
      ...['listen', 'advertise'].map((flag) => `--${flag}-client-urls=http://127.0.0.1${i}:2379`),
    ]
    return workbench.spawn(...network.command(path, [...firstArgs, ...flags]))
  })
  await waitFor('three members', () => members.every(({ stderr }) => stderr.includes(READY_LINE)), {
    timeoutMs: 90_000,
    detail: () => members.map(({ stderr }) => stderr.slice(-2000)).join('\n'),
  })
  for (const { stderr } of members) t.notMatch(stderr, /listed.test.?: no such host/)
})
