// Objects for Kubernetes, and checks that the members in them have settings that the server accepts.
import type { Test } from 'tap'
import { parseAllDocuments } from 'yaml'
import { type ServerConfig, UNKNOWN_PLATFORM, loadConfig, urlTexts } from '#src/server/config/index.ts'

export type Environment = Readonly<Record<string, string>>

export interface Probe {
  readonly httpGet: { readonly path: string }
}

interface Named {
  readonly name: string
}

interface Container {
  readonly command: readonly string[]
  readonly startupProbe?: Probe
  readonly readinessProbe?: Probe
  readonly env?: readonly (Named & { readonly value?: string })[]
  readonly volumeMounts?: readonly (Named & { readonly mountPath: string; readonly subPath?: string })[]
}

interface PodSpec {
  readonly containers: readonly Container[]
  readonly volumes?: readonly (Named & {
    readonly secret?: { readonly secretName: string }
    readonly configMap?: Named
  })[]
}

export interface Manifest {
  readonly kind: string
  readonly metadata: Named & { readonly annotations?: Environment }
  readonly data?: Environment
  readonly spec: {
    readonly containers?: readonly Container[]
    readonly terminationGracePeriodSeconds?: number
    readonly replicas?: number
    readonly serviceName?: string
    readonly clusterIP?: string
    readonly template?: { readonly spec: PodSpec }
    readonly volumeClaimTemplates?: readonly { readonly metadata: Named }[]
  }
}

export const parseManifests = <T = Manifest>(t: Test, text: string): T[] =>
  parseAllDocuments(text).map((document) => {
    t.same(document.errors, [], 'YAML')
    return document.toJS() as T
  })

/** Expands `$(NAME)` as Kubernetes does: a name that is not defined stays as it is. */
export const expanded = (text: string, variables: ReadonlyMap<string, string>): string =>
  text.replace(/\$\((\w+)\)/g, (all, name: string) => variables.get(name) ?? all)

/** etcd logs this for every member that serves HTTP and gRPC on one port. */
const SINGLE_PORT = 'Running http and grpc server on single port'

const noFile = (path: string): never => {
  throw new Error(`${path} is not there`)
}

/**
 * Loads the settings: the result must be a configuration without warnings, whose own URLs are in the cluster's list.
 */
export const accepted = (t: Test, name: string, args: readonly string[], env: Environment = {}): ServerConfig => {
  const outcome = loadConfig(args, env, noFile, UNKNOWN_PLATFORM)
  const lines = [...outcome.earlyLines, ...outcome.lines]
  if (outcome.kind === 'exit') throw new Error(`${name}: ${outcome.stderr}${JSON.stringify(lines)}`)
  t.same(
    lines.filter(({ level, message }) => level !== 'info' && !message.startsWith(SINGLE_PORT)),
    [],
    `${name}: no complaint`,
  )
  const { config } = outcome
  const listed = config.initialCluster.get(config.name) ?? []
  t.same(urlTexts(listed), urlTexts(config.advertisePeerUrls), `${name}: its URLs in --initial-cluster`)
  return config
}

/** Most members that a StatefulSet may be scaled to. */
const PLACES = 7

/**
 * Checks each pod that the StatefulSet in `all` may ever have: its configuration, and its names for other members.
 * Returns the first one's.
 */
export const checkMembers = (t: Test, all: readonly Manifest[]): ServerConfig => {
  const set = all.find(({ kind }) => kind === 'StatefulSet')
  const service = all.find(({ kind, metadata }) => kind === 'Service' && metadata.name === set?.spec.serviceName)
  t.equal(service?.spec.clusterIP, 'None')
  const container = set?.spec.template?.spec.containers[0]
  const [program, ...args] = container?.command ?? []
  t.equal(program, 'etcd')
  const initialMembers = all.find(({ kind }) => kind === 'ConfigMap')?.data?.['initial-members']
  const configs = Array.from({ length: PLACES }, (_, i) => {
    const pod = `${set?.metadata.name}-${i}`
    const fields: Environment = { POD_NAME: pod, POD_NAMESPACE: 'store', INITIAL_MEMBERS: initialMembers ?? '' }
    const variables = new Map(container?.env?.map(({ name, value }) => [name, value ?? fields[name] ?? '']))
    const filled = args.map((arg) => expanded(arg, variables))
    const config = accepted(t, pod, filled, Object.fromEntries(variables))
    t.equal(config.initialCluster.size, PLACES)
    const [url] = config.advertisePeerUrls
    t.match(url?.text, new RegExp(`^https?://${pod}\\.${service?.metadata.name}\\.store\\.svc\\.cluster\\.local:2380$`))
    return config
  })
  return configs[0]!
}
