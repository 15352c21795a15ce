// Runs docs/operating/autopilot.md: three members with the command line of the page.
import t from 'tap'
import { freeAddress } from '../support/cluster.ts'
import { READY_LINE, serverCommand } from '../support/server.ts'
import { waitFor } from '../support/wait.ts'
import { Workbench } from '../support/workbench.ts'
import { example } from './examples.ts'

const start = example('docs/operating/autopilot.md', 'etcd --name=a')

t.test('members with one command line bootstrap a cluster once all are up', async (t) => {
  const workbench = new Workbench(t)
  const directory = workbench.directory()
  const [path, firstArgs] = serverCommand('quorate')
  const addresses = await Promise.all(['a', 'b', 'c'].map(async (name, i) => ({ name, i, ...(await freeAddress()) })))
  const local = (text: string): string =>
    addresses.reduce(
      (all, { i, peer, client }) =>
        all
          .replaceAll(`10.0.0.${i + 1}:2380`, `127.0.0.1:${peer}`)
          .replaceAll(`10.0.0.${i + 1}:2379`, `127.0.0.1:${client}`),
      text,
    )
  const launch = ({ name, i }: { readonly name: string; readonly i: number }) => {
    const [list = '', ...others] = start
      .split('\\\n')
      .flatMap((line) => line.trim().split(/\s+/))
      .slice(1)
    const flags = [
      list.replace('=a', `=${name}`),
      ...others.map((flag) =>
        flag.startsWith('--initial-cluster=') ? flag : flag.replaceAll('10.0.0.1:', `10.0.0.${i + 1}:`),
      ),
    ]
    return workbench.spawn(path, [...firstArgs, ...flags.map(local)], { cwd: directory })
  }
  const members = addresses.slice(0, 2).map(launch)
  const waiting = new RegExp(`"msg":"waiting".*"why":"[^"]*${local('http://10.0.0.3:2380')}`)
  await waitFor('log lines that name the missing member', () => members.every(({ stderr }) => waiting.test(stderr)), {
    detail: () => members.map(({ stderr }) => stderr).join('\n'),
  })
  members.push(launch(addresses[2]!))
  await waitFor('three members', () => members.every(({ stderr }) => stderr.includes(READY_LINE)), {
    detail: () => members.map(({ stderr }) => stderr).join('\n'),
  })
  t.ok(members.every(({ running }) => running))
})
