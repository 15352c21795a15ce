// Applications that hold all endpoints, with default settings. Each has twelve clients with a watch and a session of
// 5 s. Together they make 20 puts and 20 linearizable reads a second, each with a deadline of 5 s.
//
// An application is opened with a workbench and the client URLs. The result calls until the given promise settles, and
// resolves with the start of each failed call, the number of lost sessions and the longest silence of a watch.
import { setTimeout as delay } from 'node:timers/promises'
import { waitFor, within } from '../../test/support/wait.ts'
import { buildGoProgram } from './go-program.mjs'

const CLIENTS = 12
const TTL_SECONDS = 5
const INTERVAL_MS = 50
const DEADLINE_MS = 5000
const KEY = 'application'

async function go(workbench, urls) {
  const child = workbench.spawn(buildGoProgram(workbench, 'application'), [
    ...[`-endpoints=${urls}`, `-clients=${CLIENTS}`, `-ttl=${TTL_SECONDS}`],
    ...[`-interval=${INTERVAL_MS}ms`, `-deadline=${DEADLINE_MS}ms`],
  ])
  await waitFor('the application', () => child.stdout.includes('ready') || !child.running)
  return async (until) => {
    child.write('\n')
    await until.finally(() => child.endInput())
    if ((await child.exited).code !== 0) throw new Error(`the application failed: ${child.stderr}`)
    return JSON.parse(child.stdout.trim().split('\n').at(-1))
  }
}

async function node(workbench, urls) {
  const { connect } = await import('../../bundle/client/index.js')
  return openClients(async (i, { hear, lose }) => {
    // A client uses its first endpoint, so each member comes first for a third of them.
    const endpoints = urls.map((_, at) => urls[(i + at) % urls.length])
    const client = workbench.own(await connect({ endpoints }))
    ;(await client.lease(TTL_SECONDS)).signal.addEventListener('abort', lose)
    const follow = async () => {
      for await (const event of client.watch(KEY)) hear(event)
    }
    // A watch that fails is silent from then on.
    follow().catch(() => undefined)
    const options = { timeoutMs: DEADLINE_MS }
    return { put: () => client.put(KEY, 'v', options), read: () => client.get(KEY, options) }
  })
}

/** The clients use one API server, whose key is a ConfigMap. They have no sessions. */
async function kubernetes(workbench, urls) {
  const { CertificateLab } = await import('../../test/support/unit/net/tls/certificates.ts')
  const { ApiServer } = await import('../../test/ecosystem/kubernetes/api-server.ts')
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  lab.certificate('ca', 'server')
  const api = await ApiServer.start(workbench, lab, urls)
  const maps = '/api/v1/namespaces/default/configmaps'
  const call = async (...request) => {
    const { code, body } = await within('a response', DEADLINE_MS, api.call(...request))
    if (code >= 300) throw new Error(body.message)
  }
  let version = 0
  const mapOf = (i) => ({ metadata: { name: `${KEY}-${i}` }, data: { version: `${version++}` } })
  return openClients(async (i, { hear }) => {
    await call('POST', maps, mapOf(i))
    // Like an informer, it watches again when the server ends its watch.
    const follow = () => api.watch(maps, '', { push: hear }, again).catch(() => undefined)
    const again = () => void delay(INTERVAL_MS).then(follow)
    await follow()
    const path = `${maps}/${KEY}-${i}`
    return { put: () => call('PUT', path, mapOf(i)), read: () => call('GET', path) }
  })
}

async function openClients(open) {
  const result = { failedPutsMs: [], failedReadsMs: [], lostSessions: 0, silenceMs: 0 }
  const heardMs = []
  let isRunning = false
  const hear = (i) => {
    if (isRunning) result.silenceMs = Math.max(result.silenceMs, performance.now() - heardMs[i])
    heardMs[i] = performance.now()
  }
  const clients = []
  for (let i = 0; i < CLIENTS; i++)
    clients.push(await open(i, { hear: () => hear(i), lose: () => result.lostSessions++ }))
  return async (until) => {
    const [beganMs, calls] = [performance.now(), []]
    clients.forEach((_, i) => hear(i))
    isRunning = true
    const ended = until.finally(() => {
      clients.forEach((_, i) => hear(i))
      isRunning = false
    })
    for (let n = 0; isRunning; await delay(Math.max(0, beganMs + ++n * INTERVAL_MS - performance.now()))) {
      const { put, read } = clients[n % CLIENTS]
      const startMs = performance.now() - beganMs
      calls.push(put().catch(() => result.failedPutsMs.push(startMs)))
      calls.push(read().catch(() => result.failedReadsMs.push(startMs)))
    }
    await Promise.all([ended, ...calls])
    return { ...result }
  }
}

/** `need` is the tool without which it cannot run. */
export const APPLICATIONS = {
  go: { open: go, need: 'go' },
  node: { open: node },
  kubernetes: { open: kubernetes, need: 'kube-apiserver' },
}
