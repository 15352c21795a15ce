// The settings of a member, as variables in the file that deploy/etcd.service reads. A shell can read it too.

import { isIp, joinHostPort } from '../../../base/index.js'
import { CommandFailed } from '../common/run.js'
import type { MemberArgument } from './names.js'

export const SETTINGS_FILE = 'etcd.env'

/**
 * Common name of all peer certificates. One CA signs those of clients too, so the peer port admits only this name,
 * which `parseName` gives to nobody. A list of the members' names would need a restart for each new member.
 */
export const PEER_NAME = 'quorate:peer'

/** Directory of a member's files on its machine. */
const HOME = '/etc/quorate'
const CLIENT_PORT = 2379
const PEER_PORT = 2380

export interface ClusterSettings {
  /** Peer URLs by the name of their member. */
  readonly peers: ReadonlyMap<string, string>
  readonly token: string
  readonly state: 'auto' | 'join'
}

/** What a later member takes from the settings of an earlier one. */
export interface KnownSettings {
  readonly peerUrl: string
  readonly token: string
}

const urlOf = (host: string, port: number): string => `https://${joinHostPort(host, port)}`

export const peerUrlOf = ({ hosts: [host] }: MemberArgument): string => urlOf(host, PEER_PORT)

export function settingsText(member: MemberArgument, { peers, token, state }: ClusterSettings): string {
  const { name, hosts } = member
  // A listen URL needs an address. The further hosts of a member may belong to any of its interfaces.
  const listen = hosts.length === 1 && isIp(hosts[0]) ? hosts[0] : '0.0.0.0'
  const forClients = listen === '0.0.0.0' || listen.startsWith('127.') ? [listen] : [listen, '127.0.0.1']
  const variables = {
    NAME: name,
    INITIAL_CLUSTER: [...peers].map(([peer, url]) => `${peer}=${url}`).join(),
    INITIAL_CLUSTER_STATE: state,
    INITIAL_CLUSTER_TOKEN: token,
    LISTEN_CLIENT_URLS: forClients.map((host) => urlOf(host, CLIENT_PORT)).join(),
    ADVERTISE_CLIENT_URLS: urlOf(hosts[0], CLIENT_PORT),
    CERT_FILE: `${HOME}/server.crt`,
    KEY_FILE: `${HOME}/server.key`,
    TRUSTED_CA_FILE: `${HOME}/ca.crt`,
    CLIENT_CERT_AUTH: 'true',
    LISTEN_PEER_URLS: urlOf(listen, PEER_PORT),
    INITIAL_ADVERTISE_PEER_URLS: peerUrlOf(member),
    PEER_CERT_FILE: `${HOME}/peer.crt`,
    PEER_KEY_FILE: `${HOME}/peer.key`,
    PEER_TRUSTED_CA_FILE: `${HOME}/ca.crt`,
    PEER_CLIENT_CERT_AUTH: 'true',
    PEER_CERT_ALLOWED_CN: PEER_NAME,
  }
  const lines = Object.entries(variables).map(([variable, value]) => `ETCD_${variable}=${value}\n`)
  return `# Copy the files of this directory to ${HOME} on ${name}. Override settings in /etc/default/etcd.\n${lines.join('')}`
}

/**
 * Reads a file of `settingsText`, which the operator may have edited. As in systemd, the last line of a variable counts.
 * @throws CommandFailed
 */
export function parseSettings(text: string, path: string): KnownSettings {
  const valueOf = (variable: string): string => {
    const line = text.split(/\r?\n/).findLast((each) => each.startsWith(`${variable}=`))
    const value = /^(["']?)([\w.:/[\]@+-]+)\1\s*$/.exec(line?.slice(variable.length + 1) ?? '')?.[2]
    if (value === undefined) throw new CommandFailed(`${path} needs a line ${variable}=VALUE, with one plain value`)
    return value
  }
  return { peerUrl: valueOf('ETCD_INITIAL_ADVERTISE_PEER_URLS'), token: valueOf('ETCD_INITIAL_CLUSTER_TOKEN') }
}
