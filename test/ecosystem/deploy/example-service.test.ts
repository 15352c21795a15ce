// Checks that the Dockerfile, compose.yaml and statefulset.yaml of examples/service agree with its program. Each
// instance runs with the files, the command and the variables that its container would get.
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import t, { type Test } from 'tap'
import { parse } from 'yaml'
import { GRACE_MS } from '#src/client/operations/lead.ts'
import type { MemberOptions } from '#src/index.ts'
import { STOP_MS } from '#src/server/supervisor/messages.ts'
import { topologyOf } from '#src/server/supervisor/topology.ts'
import { lacks } from '#support/host/platform.ts'
import { containing, matches } from '#support/match.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { type Environment, expanded, parseManifests } from './manifests.ts'

const EXAMPLE = join(repositoryRoot, 'examples/service')
const SECRET = 's'.repeat(32)
/** Longest stop: the leader's work, two revocations of leases of 2 s each, and a member that has to be killed. */
const CLOSE_MS = GRACE_MS + 2 * 2000 + STOP_MS + 1000
const skip = lacks.signals || lacks.fetch

const read = (name: string): string => readFileSync(join(EXAMPLE, name), 'utf8')
/** Returns the arguments of each such instruction of the Dockerfile. */
const instructions = (name: string): string[] => read('Dockerfile').match(new RegExp(`(?<=^${name} ).*`, 'gm')) ?? []
const CMD = JSON.parse(instructions('CMD').at(-1)!) as string[]

/**
 * Stands in for the package, since the containers' names, ports and volumes do not exist here. It prints what the
 * program asks for, and gives it a free port on loopback. Its client cannot read, so a probe that needs a quorum fails.
 */
const STAND_IN = `import { Server } from 'node:http'
const nothing = async () => {}
const client = {
  follow: async () => ({ close: nothing }),
  lease: async (_, { signal }) => ({ signal, revoke: nothing }),
  put: nothing,
  lead: nothing,
}
export async function startMember({ signal, ...options }) {
  const { listen } = Server.prototype
  Server.prototype.listen = function (port, host, done) {
    return listen.call(this, 0, '127.0.0.1', () => {
      console.log(JSON.stringify({ options, port, host, actualPort: this.address().port }))
      done()
    })
  }
  return { client, signal, close: nothing }
}
`

interface Asked {
  readonly options: MemberOptions
  readonly port: number
  readonly host: string
  readonly actualPort: number
}

interface Instance {
  /** The name at which the other containers reach it. */
  readonly host: string
  readonly command: readonly string[]
  readonly env: Environment
  /** Paths at which it has a volume of its own. */
  readonly mounts: readonly string[]
  readonly graceSeconds: number
  /** Checks its ports and probes while the program runs. */
  check(t: Test, asked: Asked): Promise<void>
}

/** Returns a directory with the files that the Dockerfile copies, and the stand-in for the tarball. */
function image(workbench: Workbench): string {
  const directory = workbench.directory()
  const files = instructions('COPY').flatMap((line) => line.split(' ').slice(0, -1))
  for (const name of files) if (!name.endsWith('.tgz')) cpSync(join(EXAMPLE, name), join(directory, name))
  const standIn = join(directory, 'node_modules/quorate')
  mkdirSync(standIn, { recursive: true })
  writeFileSync(join(standIn, 'package.json'), '{ "type": "module", "exports": "./index.js" }')
  writeFileSync(join(standIn, 'index.js'), STAND_IN)
  return directory
}

async function checkInstances(t: Test, workbench: Workbench, instances: readonly Instance[]): Promise<void> {
  const cwd = image(workbench)
  const pairs = instructions('ENV').flatMap((line) => line.split(' ').map((pair) => pair.split('=')))
  const ofImage = { ...(Object.fromEntries(pairs) as Environment), PATH: process.env['PATH'] ?? '' }
  t.equal(instances.length, 3)
  for (const { host, command, env, mounts, graceSeconds, check } of instances) {
    await t.test(host, async (t) => {
      t.equal(command[0], 'node', 'the program itself gets SIGTERM')
      const child = workbench.spawn(process.execPath, command.slice(1), { cwd, env: { ...ofImage, ...env } })
      await waitFor('start', () => /answers at .*\n/.test(child.stdout) || !child.running)
      if (!child.running) throw new Error(`the program has exited: ${child.stderr}`)
      const asked = JSON.parse(child.stdout.split('\n')[0]!) as Asked

      const { own, peers, secrets } = topologyOf(asked.options)
      t.equal(own?.host, host, 'address')
      t.same(
        peers.map((peer) => peer.host),
        instances.map((each) => each.host),
        'peers',
      )
      t.same(secrets, [SECRET])
      matches(t, child.stdout, containing(`answers at http://${host}:`), 'the name in the list of instances')
      t.equal(asked.host, '0.0.0.0', 'reachable from outside the container')
      t.same(instructions('EXPOSE'), [String(asked.port)])

      const dataDir = posix.resolve(instructions('WORKDIR').at(-1)!, asked.options.dataDir!)
      t.same(mounts, [dataDir], 'the data is on the volume')
      const isOwned = (line: string): boolean => line.includes('--owner=node') && line.endsWith(` ${dataDir}`)
      t.ok(instructions('RUN').some(isOwned), 'which the user may write')

      t.ok(graceSeconds * 1000 > CLOSE_MS, 'the grace period outlasts the longest stop')
      await check(t, asked)
      t.same(await child.terminate(), { code: 0, signal: null }, child.stderr)
    })
  }
}

interface ComposeService {
  readonly command?: readonly string[]
  readonly environment: Environment
  readonly ports: readonly string[]
  readonly volumes: readonly string[]
  readonly depends_on?: unknown
  readonly stop_grace_period?: string
  readonly healthcheck: { readonly test: readonly string[] }
}

t.test('compose.yaml', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const text = read('compose.yaml').replace(/\$\{CLUSTER_SECRET:\?[^}]*\}/g, SECRET)
  const file = parse(text, { merge: true }) as { services: Record<string, ComposeService>; volumes: object }
  const services = Object.values(file.services)
  const volumes = services.flatMap(({ volumes }) => volumes.map((each) => each.split(':')[0]))
  t.same(volumes, Object.keys(file.volumes), 'a volume each')
  const published = services.flatMap(({ ports }) => ports.map((each) => each.split(':').at(-2)))
  t.same(published, [...new Set(published)], 'no port of the machine is used twice')

  const instances = Object.entries(file.services).map(([host, service]): Instance => ({
    host,
    command: service.command ?? CMD,
    env: service.environment,
    mounts: service.volumes.map((each) => each.split(':')[1]!),
    graceSeconds: Number((service.stop_grace_period ?? '10s').replace(/s$/, '')),
    check: async (t, { port, actualPort }) => {
      t.equal(service.depends_on, undefined, 'the first start needs all at once')
      t.same(
        service.ports.map((each) => Number(each.split(':').at(-1))),
        [port],
      )
      const [kind, program, ...args] = service.healthcheck.test
      t.same([kind, program], ['CMD', 'node'])
      const origin = `http://127.0.0.1:${port}/`
      if (!t.ok(args.join().includes(origin), 'the health check asks the program')) return
      const here = args.map((arg) => arg.replace(origin, `http://127.0.0.1:${actualPort}/`))
      t.equal((await workbench.spawn(process.execPath, here).exited).code, 0, 'and passes')
    },
  }))
  await checkInstances(t, workbench, instances)
})

type Port = string | number
type Probes = Record<(typeof PROBES)[number], { readonly httpGet: { readonly path: string; readonly port: Port } }>
const PROBES = ['startupProbe', 'readinessProbe', 'livenessProbe'] as const

interface Variable {
  readonly name: string
  readonly value?: string
  readonly valueFrom?: {
    readonly fieldRef?: { readonly fieldPath: string }
    readonly secretKeyRef?: { readonly name: string; readonly key: string }
  }
}

interface Container extends Probes {
  readonly command?: readonly string[]
  readonly args?: readonly string[]
  readonly env: readonly Variable[]
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[]
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[]
}

/** Has the fields of all kinds in the file. */
interface KubernetesObject {
  readonly kind: string
  readonly metadata: { readonly name: string }
  readonly spec: {
    readonly selector: { readonly matchLabels?: Environment }
    readonly clusterIP?: string
    readonly publishNotReadyAddresses?: boolean
    readonly ports: readonly { readonly port: number; readonly targetPort?: Port }[]
    readonly replicas: number
    readonly serviceName: string
    readonly podManagementPolicy?: string
    readonly volumeClaimTemplates: readonly { readonly metadata: { readonly name: string } }[]
    readonly template: {
      readonly metadata: { readonly labels: Environment }
      readonly spec: { readonly containers: readonly Container[]; readonly terminationGracePeriodSeconds?: number }
    }
  }
}

/** Resolves a pod's variables in their order. The only Secret is the one that the example's README creates. */
function variablesOf(pod: string, { env }: Container): Map<string, string> {
  const [, secret, secretKey] = /create secret generic (\S+) --from-file=(\w+)=/.exec(read('README.md')) ?? []
  const variables = new Map<string, string>()
  for (const { name, value, valueFrom: { fieldRef, secretKeyRef } = {} } of env) {
    if (value !== undefined) variables.set(name, expanded(value, variables))
    else if (fieldRef?.fieldPath === 'metadata.name') variables.set(name, pod)
    else if (secretKeyRef?.name === secret && secretKeyRef?.key === secretKey) variables.set(name, SECRET)
    else throw new Error(`${name} has no value`)
  }
  return variables
}

t.test('statefulset.yaml', { skip }, async (t) => {
  const all = parseManifests<KubernetesObject>(t, read('statefulset.yaml'))
  const { metadata, spec: set } = all.find(({ kind }) => kind === 'StatefulSet')!
  const services = all.filter(({ kind }) => kind === 'Service')
  const headless = services.find((service) => service.metadata.name === set.serviceName)!
  const forUsers = services.find((service) => service !== headless)!
  t.equal(headless.spec.clusterIP, 'None')
  t.equal(headless.spec.publishNotReadyAddresses, true, 'the names resolve before the pods are ready')
  t.equal(set.podManagementPolicy, 'Parallel', 'the first start needs all at once')
  for (const { kind, spec } of all)
    t.same(spec.selector.matchLabels ?? spec.selector, set.template.metadata.labels, `${kind} selects the pods`)

  const container = set.template.spec.containers[0]!
  const numberOf = (port: Port): Port => container.ports.find(({ name }) => name === port)?.containerPort ?? port
  const targetsOf = ({ spec }: KubernetesObject) => spec.ports.map((each) => numberOf(each.targetPort ?? each.port))
  const claims = set.volumeClaimTemplates.map((claim) => claim.metadata.name)
  const instances = Array.from({ length: set.replicas }, (_, i): Instance => {
    const pod = `${metadata.name}-${i}`
    const variables = variablesOf(pod, container)
    const words = [...(container.command ?? []), ...(container.args ?? [])]
    return {
      host: `${pod}.${set.serviceName}`,
      command: words.length > 0 ? words.map((word) => expanded(word, variables)) : CMD,
      env: Object.fromEntries(variables),
      mounts: container.volumeMounts.filter(({ name }) => claims.includes(name)).map(({ mountPath }) => mountPath),
      graceSeconds: set.template.spec.terminationGracePeriodSeconds ?? 30,
      check: async (t, { options, port, actualPort }) => {
        const clientPort = topologyOf(options).own!.port
        t.same(targetsOf(headless), [clientPort, clientPort + 1], "the member's ports")
        t.same(targetsOf(forUsers), [port], "the program's port")
        for (const name of PROBES) {
          const { httpGet } = container[name]
          const { status } = await fetch(`http://127.0.0.1:${actualPort}${httpGet.path}`)
          t.same([numberOf(httpGet.port), status], [port, 200], name)
        }
      },
    }
  })
  await checkInstances(t, new Workbench(t), instances)
})
