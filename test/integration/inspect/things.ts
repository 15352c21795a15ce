// A member with the histories that Kubernetes leaves behind, for the tests of `quorate undelete`.
import t from 'tap'
import { Workbench } from '../../support/workbench.ts'
import { Operator } from './support.ts'

export const workbench = new Workbench(t)
export const server = await workbench.start('quorate')
export const operator = new Operator(workbench, server.endpoint)
export const client = await operator.connect()

const DIRECTORIES = {
  ClusterRole: 'clusterroles',
  ConfigMap: 'configmaps',
  CustomResourceDefinition: 'apiextensions.k8s.io/customresourcedefinitions',
  Deployment: 'deployments',
  IPAddress: 'ipaddresses',
  Namespace: 'namespaces',
  Node: 'minions',
  PersistentVolume: 'persistentvolumes',
  PersistentVolumeClaim: 'persistentvolumeclaims',
  Pod: 'pods',
  ReplicaSet: 'replicasets',
  ReplicationController: 'controllers',
  RoleBinding: 'rolebindings',
  Secret: 'secrets',
  Service: 'services/specs',
  ServiceAccount: 'serviceaccounts',
  StatefulSet: 'statefulsets',
  Widget: 'a.example/widgets',
}
const GROUPS: Partial<Record<Kind, string>> = {
  CustomResourceDefinition: 'apiextensions.k8s.io/',
  Widget: 'a.example/',
}
export const MARK = { deletionTimestamp: '2026-01-01T00:00:00Z' }

type Kind = keyof typeof DIRECTORIES

interface Line {
  readonly key: string
  readonly outcome: string
  readonly reason?: string
  readonly belongs?: string
  readonly warning?: string
}

/** An object in the JSON that an API server stores. */
export class Thing {
  readonly key: string
  readonly reference: { readonly apiVersion: string; readonly kind: Kind; readonly name: string; readonly uid: string }
  readonly #metadata: object

  constructor(root: string, kind: Kind, path: string, owner?: Thing) {
    const [name, namespace] = path.split('/').reverse() as [string, string?]
    this.key = `${root}${DIRECTORIES[kind]}/${path}`
    this.reference = { apiVersion: `${GROUPS[kind] ?? ''}v1`, kind, name, uid: `uid of ${this.key}` }
    this.#metadata = { name, namespace, uid: this.reference.uid, ownerReferences: owner && [owner.reference] }
  }

  text(metadata: object = {}, spec: object = {}): string {
    const { apiVersion, kind } = this.reference
    return JSON.stringify({
      apiVersion,
      kind,
      metadata: { ...this.#metadata, ...metadata },
      spec,
    })
  }

  async put(metadata?: object, spec?: object): Promise<number> {
    return (await client.put(this.key, this.text(metadata, spec))).revision
  }
}

let roots = 0

/** Returns a cluster with a root of its own. */
export function cluster() {
  const root = `/c${roots++}/registry/`
  const make = async (kind: Kind, path: string, owner?: Thing, spec?: object): Promise<Thing> => {
    const thing = new Thing(root, kind, path, owner)
    await thing.put({}, spec)
    return thing
  }
  const undelete = async (...flags: string[]) => {
    const { code, stdout, stderr } = await operator.attempt('undelete', '--prefix', root, '-w', 'json', ...flags)
    const lines = stdout.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line) as Line]))
    return { code, stderr, lines, of: ({ key }: Thing) => lines.find((line) => line.key === key) }
  }
  const state = async () => (await client.getPrefix(root)).map(({ key, value }) => [key, value])
  return { root, make, undelete, state }
}

export async function remove(...things: Thing[]): Promise<void> {
  for (const { key } of things) await client.delete(key)
}

export const valueOf = async (key: string): Promise<string | undefined> => (await client.get(key))?.value

export const createdAt = async ({ key }: Thing): Promise<number> => (await client.getPrefix(key))[0]!.createRevision
