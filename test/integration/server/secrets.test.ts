// No secret of a flag, a variable or a URL is in the log, an error text, or a page that needs no login.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { cleanEnvironment } from '../../support/child.ts'
import { freePort } from '../../support/ports.ts'
import { serverCommand } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'
import { waitFor } from '../../support/wait.ts'

const [path, firstArgs] = serverCommand('quorate')

t.test('a running member shows none', async (t) => {
  const workbench = new Workbench(t)
  const [client, peer] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`]
  const args = [
    ...['--data-dir', workbench.directory(), '--discovery-password', 'hunter2', '--discovery-user=u:hunter2'],
    ...['--listen-client-urls', `http://${client}`, '--advertise-client-urls', `http://u:hunter2@${client}`],
    ...['--listen-peer-urls', `http://${peer}`, '--initial-advertise-peer-urls', `http://u:hunter2@${peer}`],
  ]
  const env = { ...cleanEnvironment(), ETCD_INITIAL_CLUSTER: `default=http://u:hunter2@${peer}` }
  const member = workbench.spawn(path, [...firstArgs, ...args], { env })
  await waitFor('the member', () => member.stderr.includes('ready to serve'), { detail: () => member.stderr })
  const page = async (name: string): Promise<string> => (await fetch(`http://${client}/${name}`)).text()
  const vars = await page('debug/vars')
  t.match(vars, /"--discovery-password","\\u003credacted\\u003e"/)
  for (const text of [vars, await page('quorate/journal'), await page('metrics'), member.stderr])
    t.notMatch(text, /hunter2/)
})

t.test('a refusal shows none', async (t) => {
  const workbench = new Workbench(t)
  const file = join(workbench.directory(), 'etcd.yml')
  writeFileSync(file, 'listen-peer-urls: http://u:hunter2@a')
  for (const args of [
    ['--discovery-password', '=', 'hunter2'],
    ['---discovery-password=a hunter2'],
    ['--discovery-password=hunter2\ufffd'],
    ['--listen-peer-urls=http://u:hunter2/hunter2@a:1'],
    ['--config-file', file],
    ['backup', 'restore', '--from=s3://key:hunter2@bucket', `--data-dir=${file}.data`],
    ['get', 'k', '-password=hunter2'],
  ]) {
    const child = workbench.spawn(path, [...firstArgs, ...args])
    t.not((await child.exited).code, 0, args.join(' '))
    t.notMatch(child.stdout + child.stderr, /hunter2/)
  }
})
