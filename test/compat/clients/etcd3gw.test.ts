// Python's etcd3gw, the client of OpenStack, on the JSON gateway.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { missingOpenssl } from '#support/net/tls/certificates.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { Site } from './site.ts'

/** Debian's own interpreter: others do not find its packages. */
const PYTHON = '/usr/bin/python3'
const skip =
  missingOpenssl !== false
    ? missingOpenssl
    : spawnSync(PYTHON, ['-c', 'import etcd3gw']).status !== 0 &&
      'python3-etcd3gw is missing (apt-get install python3-etcd3gw)'

for (const mode of ['clear', 'tls'] as const) {
  t.test(`Python etcd3gw, ${mode}`, { skip }, async (t) => {
    const site = new Site(t)
    const { clientPort } = await site.start(mode)
    const script = join(repositoryRoot, 'test/compat/clients/gateway_session.py')
    const { ca } = site.files(mode)
    const { code, stdout, stderr } = await site.runPath(PYTHON, [script, `${clientPort}`, ...(ca ? [ca] : [])])
    t.equal(code, 0, stderr)
    t.same(JSON.parse(stdout), {
      get: '1',
      none: [],
      list: [19, 18, 17],
      deleted: [true, false],
      create: [true, false],
      replace: [true, false],
      events: [
        ['PUT', 'w/1'],
        ['DELETE', 'w/1'],
      ],
      large: [500_000, 1],
      lease: [60, ['leased']],
      leased: [[], -1],
      lock: [true, false],
      unlocked: false,
      members: ['default'],
      version: 2,
    })
  })
}
