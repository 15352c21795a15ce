// Asks Kubernetes how many pods the StatefulSet of this pod is meant to have, with the pod's service account.

import { isIPv6 } from 'node:net'
import { errorText, decodeTextFile } from '../../../base/index.ts'
import { readOperatorFile } from '../../../files/index.ts'
import { httpGet } from '../../../net/http-client.ts'
import { readCaBundle } from '../../../trust/index.ts'

/** Directory that Kubernetes mounts into each pod with a service account. */
export const SERVICE_ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'

const ANSWER_BYTES_MAX = 4 << 20

export interface PodEnvironment {
  readonly env: Readonly<Record<string, string | undefined>>
  /** Directory with `token`, `ca.crt` and `namespace`. */
  readonly serviceAccount: string
  readonly timeoutMs: number
}

interface StatefulSet {
  readonly metadata?: { readonly deletionTimestamp?: unknown }
  readonly spec?: { readonly replicas?: unknown; readonly ordinals?: { readonly start?: unknown } }
}

/**
 * Returns why this pod's member must stay in the cluster, or undefined if a scale-down of the StatefulSet removes the
 * pod. If that cannot be determined, the member stays. Never rejects.
 */
export const reasonToStayInCluster = async (pod: PodEnvironment): Promise<string | undefined> => {
  const { POD_NAME, HOSTNAME, KUBERNETES_SERVICE_HOST: host } = pod.env
  const name = POD_NAME || HOSTNAME || ''
  const [, set, digits] = /^([a-z0-9][a-z0-9.-]*)-(\d{1,9})$/.exec(name) ?? []
  if (!host) return 'KUBERNETES_SERVICE_HOST is not set: this is not a Kubernetes pod'
  if (set === undefined) return `${JSON.stringify(name)} is not the name of a pod of a StatefulSet`
  try {
    return verdictOn(await read(pod, host, set), set, Number(digits))
  } catch (error) {
    return `cannot get the number of replicas from Kubernetes: ${errorText(error)}`
  }
}

const verdictOn = ({ metadata, spec }: StatefulSet, set: string, ordinal: number): string | undefined => {
  const [replicas, start] = [spec?.replicas, spec?.ordinals?.start ?? 0]
  if (!isCount(replicas) || !isCount(start)) return `StatefulSet ${set} has no valid number of replicas`
  if (metadata?.deletionTimestamp !== undefined) return `StatefulSet ${set} is being deleted as a whole`
  if (replicas === 0) return `StatefulSet ${set} is scaled to 0: the cluster stops as a whole`
  if (ordinal >= start + replicas) return undefined
  return `StatefulSet ${set} wants ${replicas} pod${replicas === 1 ? '' : 's'}, this one included`
}

const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && Number(value) >= 0

const read = async (
  { env, serviceAccount, timeoutMs }: PodEnvironment,
  host: string,
  set: string,
): Promise<StatefulSet> => {
  const ca = readCaBundle(`${serviceAccount}/ca.crt`)
  const [token, namespace] = await Promise.all(
    ['token', 'namespace'].map((name) => readOperatorFile(`${serviceAccount}/${name}`).then(decodeTextFile)),
  )
  const port = env['KUBERNETES_SERVICE_PORT_HTTPS'] || env['KUBERNETES_SERVICE_PORT'] || '443'
  const path = `apis/apps/v1/namespaces/${encodeURIComponent(namespace!.trim())}/statefulsets/${set}`
  const url = new URL(path, `https://${isIPv6(host) ? `[${host}]` : host}:${port}`)
  const headers = { authorization: `Bearer ${token!.trim()}`, accept: 'application/json' }
  const { status, body } = await httpGet(url, timeoutMs, { ca, headers, bytesMax: ANSWER_BYTES_MAX })
  if (status !== 200) throw new Error(refusalOf(status, set))
  return JSON.parse(body.toString()) as StatefulSet
}

const refusalOf = (status: number, set: string): string => {
  if (status === 403) return `the service account of this pod may not read StatefulSet ${set} (status 403)`
  return status === 404 ? `there is no StatefulSet ${set} (status 404)` : `status ${status}`
}
