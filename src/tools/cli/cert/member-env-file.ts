// The settings of a member, as variables in the file that deploy/etcd.service reads. A shell can read it too.

import { isIp, joinHostPort } from '../../../base/index.ts'
import { CommandFailed } from '../common/run.ts'
import type { MemberArgument } from './names.ts'

export const SETTINGS_FILE = 'etcd.env'

/**
 * Common name of all peer certificates. The same CA signs client certificates, so the peer port admits only this name,
 * which no client or member can have (`parseName`). Listing the members' names instead would need a restart for each
 * new member.
 */
export const PEER_COMMON_NAME = 'quorate:peer'

/** Directory of a member's files on its machine. */
const HOME = '/etc/quorate'
const CLIENT_PORT = 2379
const PEER_PORT = 2380

export type Variables = Readonly<Record<string, string>>

export const variablesText = (variables: Variables): string =>
  Object.entries(variables)
    .map(([variable, value]) => `ETCD_${variable}=${value}\n`)
    .join('')

interface ClusterSettings {
  /** Peer URLs by the name of their member. */
  readonly peers: ReadonlyMap<string, string>
  readonly token: string
  readonly state: 'auto' | 'join'
  /** Variables that all members must have alike, without their prefix. */
  readonly shared: Variables
}

const urlOf = (host: string, port: number): string => `https://${joinHostPort(host, port)}`

export const peerUrlOf = ({ hosts: [host] }: MemberArgument): string => urlOf(host, PEER_PORT)

export const formatInitialCluster = (peers: Iterable<readonly [name: string, url: string]>): string =>
  [...peers].map(([name, url]) => `${name}=${url}`).join()

/** Returns the variables that depend on a member's hosts, without their prefix. */
export function urlVariables(hosts: MemberArgument['hosts']) {
  // Listen on all interfaces unless the only host is an IP address: a listen URL cannot have a DNS name, and further
  // hosts may belong to any interface.
  const listen = hosts.length === 1 && isIp(hosts[0]) ? hosts[0] : '0.0.0.0'
  const forClients = listen === '0.0.0.0' || listen.startsWith('127.') ? [listen] : [listen, '127.0.0.1']
  return {
    LISTEN_CLIENT_URLS: forClients.map((host) => urlOf(host, CLIENT_PORT)).join(),
    ADVERTISE_CLIENT_URLS: urlOf(hosts[0], CLIENT_PORT),
    LISTEN_PEER_URLS: urlOf(listen, PEER_PORT),
    INITIAL_ADVERTISE_PEER_URLS: urlOf(hosts[0], PEER_PORT),
  }
}

export function settingsText({ name, hosts }: MemberArgument, cluster: ClusterSettings): string {
  const { peers, token, state, shared } = cluster
  const variables = {
    NAME: name,
    INITIAL_CLUSTER: formatInitialCluster(peers),
    INITIAL_CLUSTER_STATE: state,
    INITIAL_CLUSTER_TOKEN: token,
    ...urlVariables(hosts),
    CERT_FILE: `${HOME}/server.crt`,
    KEY_FILE: `${HOME}/server.key`,
    TRUSTED_CA_FILE: `${HOME}/ca.crt`,
    CLIENT_CERT_AUTH: 'true',
    PEER_CERT_FILE: `${HOME}/peer.crt`,
    PEER_KEY_FILE: `${HOME}/peer.key`,
    PEER_TRUSTED_CA_FILE: `${HOME}/ca.crt`,
    PEER_CLIENT_CERT_AUTH: 'true',
    PEER_CERT_ALLOWED_CN: PEER_COMMON_NAME,
    ...shared,
  }
  return `# Copy the files of this directory to ${HOME} on ${name}. Override settings in /etc/default/etcd.\n${variablesText(variables)}`
}

/**
 * A member's etcd.env, which the operator may have edited. As in systemd, the last assignment of a variable wins.
 * Methods take the names of variables without `ETCD_`.
 */
export class MemberEnvFile {
  readonly path: string
  /** The file's text: lines at even positions, and their line endings at odd ones. */
  readonly #parts: string[]

  constructor(path: string, text: string) {
    this.path = path
    this.#parts = text.split(/(\r?\n)/)
  }

  get text(): string {
    return this.#parts.join('')
  }

  /** Returns undefined unless the variable has a value that needs no quotes. */
  get(variable: string): string | undefined {
    const line = this.#parts[this.#lineOf(variable)] ?? ''
    return /^\w+=(["']?)([\w.,:/=[\]@+-]+)\1\s*$/.exec(line)?.[2]
  }

  /** @throws CommandFailed unless the variable has one plain value */
  mustGet(variable: string): string {
    const value = this.get(variable)
    if (value !== undefined && !value.includes(',')) return value
    throw new CommandFailed(`${this.path} needs a line ETCD_${variable}=VALUE, with one plain value`)
  }

  /** Changes or adds a variable, and keeps all other lines. */
  set(variable: string, value: string): void {
    if (this.get(variable) === value) return
    const [pos, line, end] = [this.#lineOf(variable), `ETCD_${variable}=${value}`, this.#parts[1] ?? '\n']
    if (pos >= 0) this.#parts[pos] = line
    else if (this.#parts.at(-1) === '') this.#parts.splice(-1, 0, line, end)
    else this.#parts.push(end, line, end, '')
  }

  /** Names and URLs of the listed members. */
  get peers(): [name: string, url: string][] {
    const entries = this.get('INITIAL_CLUSTER')?.split(',') ?? []
    return entries.map((entry) => entry.split(/=(.*)/)).map(([name = '', url = '']) => [name, url])
  }

  #lineOf(variable: string): number {
    return this.#parts.findLastIndex((part) => part.startsWith(`ETCD_${variable}=`))
  }
}
