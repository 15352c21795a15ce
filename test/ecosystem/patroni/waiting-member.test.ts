// Patroni's client leaves a member after a timeout, but not after an error. So a member without a leader must let it wait.
//
// Runs: release
// Needs: patroni
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { repositoryRoot } from '../../support/repository.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

/** Begins at the first URL, and prints the URL at which each put has succeeded. */
const PUTS = `
import sys
from patroni.dcs.etcd import DnsCachingResolver
from patroni.dcs.etcd3 import Etcd3Client
waiting, serving = sys.argv[1:]
config = {'hosts': [serving], 'retry_timeout': 10, 'use_proxies': True}
client = Etcd3Client(config, DnsCachingResolver())
config['hosts'] = client._machines_cache = [waiting, serving]
client.set_base_uri(waiting)
for _ in range(4):
    try:
        client.put('a', 'b')
        print(client._base_uri)
    except Exception as error:
        print(type(error).__name__)
`

t.test('Patroni leaves a restarted member that has no leader', async (t) => {
  const workbench = new Workbench(t)
  const serving = (await workbench.startCluster({ size: 1 })).members[0]!
  const { members } = await workbench.startCluster({ size: 2 })
  await Promise.all(members.map((member) => member.kill()))
  const waiting = members[0]!
  waiting.launch()
  await waitFor('health checks', () =>
    fetch(`${waiting.clientUrl}/livez`).then(
      ({ ok }) => ok,
      () => false,
    ),
  )
  const { stdout } = await promisify(execFile)(
    '/usr/bin/python3',
    ['-Bc', PUTS, waiting.clientUrl, serving.clientUrl],
    {
      env: { PYTHONPATH: join(repositoryRoot, '.reference/patroni') },
      timeout: HANG_MS,
    },
  )
  t.same(stdout.trim().split('\n').slice(1), Array(3).fill(serving.clientUrl))
})
