// Commands behind an HTTP proxy reach a cluster as etcdctl does, with the same variables.

import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { containing, matches } from '#support/match.ts'
import { PROGRAM } from '../../integration/backup/archivers.ts'
import { cleanEnvironment } from '../../support/child.ts'
import { HttpProxy } from '../../support/proxy.ts'
import { findTool, missing } from '../../support/repository.ts'
import { Site } from './site.ts'

const etcdctl = findTool('etcdctl', '3.5')

t.test('a snapshot through a proxy', { skip: missing('openssl') }, async (t) => {
  const site = new Site(t)
  const { workbench } = site
  const [plain, secure] = await Promise.all([site.start('clear'), site.start('tls')])
  const proxy = await HttpProxy.start(workbench)
  const file = join(workbench.directory(), 'snapshot.db')
  const save = async (program: 'quorate' | 'etcdctl', endpoint: string, env: Record<string, string>) => {
    rmSync(file, { force: true })
    proxy.requests.length = 0
    const args = ['snapshot', 'save', file, '--endpoints', endpoint, '--dial-timeout', '5s']
    if (endpoint.startsWith('https:')) args.push('--cacert', site.path('ca.crt'))
    const own = Object.fromEntries(Object.entries(cleanEnvironment()).filter(([name]) => !/_proxy$/i.test(name)))
    const [command, before] = program === 'quorate' ? [process.execPath, [PROGRAM]] : [etcdctl!, []]
    const child = workbench.spawn(command, [...before, ...args], { env: { ...own, ...env } })
    const { code } = await child.exited
    return { isSaved: code === 0 && existsSync(file), requests: [...proxy.requests], stderr: child.stderr }
  }
  proxy.user = 'some:p@ss'
  const url = proxy.url('some:p%40ss')
  const [plainPort, securePort] = [plain.clientPort, secure.clientPort]
  // The client resolves no name when it connects through a proxy.
  const cases: [string, Record<string, string>, string[]][] = [
    [`http://db.test:${plainPort}`, { HTTPS_PROXY: url }, [`CONNECT db.test:${plainPort}`]],
    [`db.test:${plainPort}`, { https_proxy: url }, [`CONNECT db.test:${plainPort}`]],
    [
      `https://server.example:${securePort}`,
      { HTTPS_PROXY: url, NO_PROXY: 'db.test' },
      [`CONNECT server.example:${securePort}`],
    ],
    [`http://127.0.0.1:${plainPort}`, { HTTPS_PROXY: url, http_proxy: url, grpc_proxy: url }, []],
    [`http://localhost:${plainPort}`, { https_proxy: url, HTTP_PROXY: url }, []],
  ]
  const programs = ['quorate', ...(etcdctl === undefined ? [] : ['etcdctl'])] as ('quorate' | 'etcdctl')[]
  for (const program of programs) {
    for (const [endpoint, env, requests] of cases) {
      const saved = await save(program, endpoint, env)
      matches(t, saved, { isSaved: true, requests }, `${program} ${endpoint}`)
    }
  }

  t.test('the error names a proxy that refuses the connection', async (t) => {
    const { isSaved, stderr } = await save('quorate', `http://db.test:${plainPort}`, { HTTPS_PROXY: proxy.url() })
    t.notOk(isSaved)
    const cause = `the proxy ${proxy.url().slice('http://'.length)} opens no way to db.test:${plainPort}: HTTP/1.1 407 Proxy Auth`
    t.match(stderr, containing(cause))
    t.notMatch(stderr, 'undefined')
  })
})
