// Reads the options that say who is in the cluster: `address`, `peers` and `secret`.

import { randomBytes } from 'node:crypto'
import { canonicalHost, isIp, joinHostPort, quote } from '../../base/index.ts'
import { OptionRefused } from '../embed/api.ts'
import type { MemberOptions } from './api.ts'

const CLIENT_PORT = 2379
const PORT_MAX = 65_535
/** The secret must be long: anybody who can connect sees a certificate, and can test guesses against it offline. */
const SECRET_LENGTH_MIN = 32
const MAKE_SECRET = `make one with: node -p "crypto.randomBytes(32).toString('hex')"`
const HOST_NAME = /^(?!-)[a-z\d_-]+(?:\.[a-z\d_-]+)*\.?$/

export interface Address {
  /** Host name or IP address, in lower case and without the brackets of an IPv6 address. */
  readonly host: string
  /** The client port. The peer port is this plus one. */
  readonly port: number
  /** The member's name in the cluster. Equal addresses have equal names, however they were written. */
  readonly name: string
}

export interface Topology {
  /** Address of this instance's member; undefined if it runs none. */
  readonly own: Address | undefined
  /** All members, including that of this instance. */
  readonly peers: readonly Address[]
  /** True if the option `peers` was not given, so that the member runs alone. */
  readonly isSingle: boolean
  /** True for a single member without `address`. `own` then only stands in for the ports of free-ports.ts. */
  readonly hasFreePorts: boolean
  readonly secrets: readonly [string, ...string[]]
  /** False if none was given, so that `secrets` has a random one. */
  readonly hasSecret: boolean
}

export const clientUrlOf = ({ host, port }: Omit<Address, 'name'>): string => `https://${joinHostPort(host, port)}`
export const peerUrlOf = ({ host, port }: Omit<Address, 'name'>): string => clientUrlOf({ host, port: port + 1 })

const isLoopback = (host: string): boolean =>
  host === 'localhost' || host === '::1' || (isIp(host) && host.startsWith('127.'))

/** Returns the IP address at which a member is reached from its own machine, without DNS. */
export const localHostOf = ({ host }: Address): string => (isLoopback(host) && isIp(host) ? host : '127.0.0.1')

export const singleAt = (port: number): Address => addressOf('address', `127.0.0.1:${port}`)

/** Returns the server's options that follow from the addresses. */
export function addressOptions(own: Address, peers: readonly Address[]) {
  // Listen on all interfaces unless the address is loopback. The server cannot bind a host name, and behind NAT the
  // advertised address is not a local one.
  const listening = { host: isLoopback(own.host) ? localHostOf(own) : '0.0.0.0', port: own.port }
  return {
    name: own.name,
    listenClientUrls: clientUrlOf(listening),
    listenPeerUrls: peerUrlOf(listening),
    advertiseClientUrls: clientUrlOf(own),
    initialAdvertisePeerUrls: peerUrlOf(own),
    initialCluster: peers.map((peer) => `${peer.name}=${peerUrlOf(peer)}`).join(),
  }
}

/**
 * Tells why the options of a single member suggest that `peers` is missing by mistake. Each machine would then have a
 * leader of its own.
 */
export function whyNotAlone(options: MemberOptions, { hasSecret }: Topology): string | undefined {
  if ('peers' in options) return 'undefined'
  if (options.address && !isLoopback(addressOf('address', options.address).host)) return 'missing beside address'
  return hasSecret ? 'missing beside secret' : undefined
}

/** @throws OptionRefused */
export function topologyOf({ address, peers, secret }: Pick<MemberOptions, 'address' | 'peers' | 'secret'>): Topology {
  // Treat an empty `address` as missing, since it may come from an empty environment variable.
  const own = address === undefined || address === '' ? undefined : addressOf('address', address)
  const [first, ...others] = secret === undefined ? [] : listOf('secret', secret).filter(Boolean)
  if ([first, ...others].some((each) => each !== undefined && each.length < SECRET_LENGTH_MIN))
    throw new OptionRefused(`secret: shorter than ${SECRET_LENGTH_MIN} characters; ${MAKE_SECRET}`)
  if (peers === undefined) {
    const single = singleAt(own?.port ?? CLIENT_PORT)
    return {
      own: single,
      peers: [single],
      isSingle: true,
      hasFreePorts: own === undefined,
      secrets: [first ?? randomBytes(32).toString('hex'), ...others],
      hasSecret: first !== undefined,
    }
  }
  const listed = listOf('peers', peers)
  // An empty list probably comes from an unset variable. Accepting it would give each instance its own cluster and
  // leader.
  if (!listed.some(Boolean))
    throw new OptionRefused('peers: the list is empty; leave the option out for a single member')
  if (listed.includes('')) throw new OptionRefused(`peers: entry ${listed.indexOf('') + 1} is empty`)
  const all = listed.map((each) => addressOf('peers', each))
  checkPeers(all, own)
  if (first === undefined) throw new OptionRefused(`secret: all instances need the same one; ${MAKE_SECRET}`)
  return { own, peers: all, isSingle: false, hasFreePorts: false, secrets: [first, ...others], hasSecret: true }
}

function checkPeers(peers: readonly Address[], own: Address | undefined): void {
  for (const [i, a] of peers.entries()) {
    const b = peers.slice(0, i).find(({ host, port }) => host === a.host && Math.abs(port - a.port) <= 1)
    if (b?.port === a.port) throw new OptionRefused(`peers: ${a.name} is listed twice`)
    if (b !== undefined)
      throw new OptionRefused(`peers: ${b.name} and ${a.name} overlap; each member also uses the port after its own`)
  }
  if (own !== undefined && !peers.some(({ name }) => name === own.name)) {
    const listed = peers.map(({ name }) => name).join(', ')
    throw new OptionRefused(
      `address: ${own.name} is not in peers (${listed}); add it, or leave address out to run no member here`,
    )
  }
}

/** Splits an option at its commas. Ignores the trailing line break or comma that files and templates often leave. */
function listOf(option: string, given: unknown): string[] {
  const list: unknown = typeof given === 'string' ? [given] : given
  if (!Array.isArray(list) || !list.every((each) => typeof each === 'string' || each === undefined))
    throw new TypeError(`the option ${option} is a string, or an array of strings`)
  return list.flatMap((each: string | undefined) =>
    (each ?? '')
      .replace(/,\s*$/, '')
      .split(',')
      .map((part) => part.trim()),
  )
}

function addressOf(option: string, given: unknown): Address {
  if (typeof given !== 'string') throw new TypeError(`the option ${option} is a string`)
  const text = given.trim().toLowerCase()
  const [, bracketed, plain, digits] = (!isIp(text) && /^(?:\[(.*)\]|([^:]*))(?::(\d+))?$/.exec(text)) || []
  const written = isIp(text) ? text : (bracketed ?? plain ?? '')
  const port = Number(digits ?? CLIENT_PORT)
  const isHost = isIp(written) || (bracketed === undefined && HOST_NAME.test(written))
  if (!isHost || port < 1 || port >= PORT_MAX)
    throw new OptionRefused(`${option}: ${quote(given)} is not a host or host:port, such as web-0.web or 10.0.0.1:2379`)
  const host = canonicalHost(written).replace(/^\[|\]$/g, '')
  if (host === '0.0.0.0' || host === '::')
    throw new OptionRefused(`${option}: the other instances cannot reach ${host}; give a name or an IP address`)
  return { host, port, name: port === CLIENT_PORT ? host : joinHostPort(host, port) }
}
