import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import type { RequestListener } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import t, { type Test } from 'tap'
import { FAR_MS } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { reasonToStayInCluster } from './stateful-set.ts'

/** Serves `answer` as the API of Kubernetes; the result asks as the pod `name` does. */
const kubernetes = async (t: Test, answer: RequestListener) => {
  const lab = new CertificateLab()
  lab.createCa('ca')
  lab.certificate('ca', 'api')
  writeFileSync(lab.path('token'), 'secret\n')
  writeFileSync(lab.path('namespace'), 'store')
  const server = createServer({ cert: lab.read('api.crt'), key: lab.read('api.key') }, answer)
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => {
    server.closeAllConnections()
    server.close()
    lab.close()
  })
  const port = String((server.address() as AddressInfo).port)
  const env = { KUBERNETES_SERVICE_HOST: '127.0.0.1', KUBERNETES_SERVICE_PORT: port }
  return {
    lab,
    ask: (name: string, more = {}, timeoutMs = FAR_MS) =>
      reasonToStayInCluster({ env: { ...env, HOSTNAME: name, ...more }, serviceAccount: lab.directory, timeoutMs }),
  }
}

t.test('only a pod beyond the wanted ones leaves', async (t) => {
  let answer: unknown
  const asked: unknown[] = []
  const { ask } = await kubernetes(t, ({ url, headers }, response) => {
    asked.push([url, headers.authorization])
    response.end(typeof answer === 'string' ? answer : JSON.stringify(answer))
  })
  const cases: [string, unknown, RegExp | undefined][] = [
    ['etcd-3', { spec: { replicas: 3 } }, undefined],
    ['etcd-2', { spec: { replicas: 3 } }, /^StatefulSet etcd wants 3 pods, this one included$/],
    ['etcd-0', { spec: { replicas: 1 } }, /wants 1 pod,/],
    ['etcd-5', { spec: { replicas: 3, ordinals: { start: 3 } } }, /wants 3 pods/],
    ['etcd-6', { spec: { replicas: 3, ordinals: { start: 3 } } }, undefined],
    ['etcd-0', { spec: { replicas: 0 } }, /scaled to 0: the cluster stops as a whole/],
    ['etcd-3', { metadata: { deletionTimestamp: 'x' }, spec: { replicas: 3 } }, /being deleted as a whole/],
    ['etcd-3', { spec: { replicas: '3' } }, /has no valid number of replicas/],
    ['etcd-3', {}, /has no valid number of replicas/],
    ['etcd-3', null, /^cannot get the number of replicas/],
    ['etcd-3', '<html>', /^cannot get the number of replicas.*JSON/],
  ]
  for (const [name, found, expected] of cases) {
    answer = found
    const reason = await ask(name)
    if (expected === undefined) t.equal(reason, undefined, name)
    else matches(t, reason, expected, name)
  }
  t.same(asked[0], ['/apis/apps/v1/namespaces/store/statefulsets/etcd', 'Bearer secret'])
  answer = { spec: { replicas: 1 } }
  t.equal(await ask('machine', { POD_NAME: 'my-etcd-1' }), undefined, 'the name that the pod was given counts')
  matches(t, asked.at(-1), ['/apis/apps/v1/namespaces/store/statefulsets/my-etcd', 'Bearer secret'])
})

t.test('a member stays in any doubt, and does not wait for long', async (t) => {
  let status = 500
  const { ask, lab } = await kubernetes(t, (_, response) => {
    if (status === 0) return
    response.writeHead(status).end('{"spec":{"replicas":1}}')
  })
  t.match(await ask('etcd-3'), /status 500/)
  status = 403
  t.match(await ask('etcd-3'), /may not read StatefulSet etcd/)
  status = 404
  t.match(await ask('etcd-3'), /there is no StatefulSet etcd/)
  status = 0
  t.match(await ask('etcd-3', {}, 300), /no response within 300 ms/)
  status = 200
  t.match(await ask('etcd-3', { KUBERNETES_SERVICE_PORT_HTTPS: '1' }), /ECONNREFUSED/)
  t.match(await ask('etcd-3', { KUBERNETES_SERVICE_HOST: '' }), /is not set/)
  for (const name of ['', 'etcd', 'etcd-', 'etcd-x7', '../x-3']) t.match(await ask(name), /not the name of a pod/, name)
  lab.createCa('other')
  writeFileSync(lab.path('ca.crt'), lab.read('other.crt'))
  t.match(
    await ask('etcd-3'),
    /^cannot get the number of replicas .*certificate/,
    'an API server that the pod does not trust',
  )
})
