// Turns the options of `startMember` into the flags and files of an ordinary server.
//
//   DATA_DIR/quorate/lock        held by the member's process; all other files change only under it
//   DATA_DIR/quorate/cluster/    the server's data directory; `single/` without `peers`
//   DATA_DIR/quorate/tls/        certificates and keys, written anew at each start
//   DATA_DIR/quorate/tools.sh    variables for etcdctl and quorate's commands

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { processMemory } from '../../host/index.js'
import { MEMORY_BYTES_MIN, argumentsOf } from '../config/index.js'
import { OptionRefused } from '../embed/api.js'
import type { FlagOptions } from '../embed/flag-options.js'
import { checkedConfig } from '../embed/options.js'
import type { MemberOptions } from './api.js'
import type { Certificates } from './certificates.js'
import type { MemberSetup } from './messages.js'
import { type Address, type Topology, clientUrlOf, isLoopback, localHostOf, peerUrlOf } from './topology.js'

/** Options that are not flags. */
export const OWN_OPTIONS = ['address', 'peers', 'secret', 'logger', 'signal']
/** A server would plan with all memory of the machine or container, most of which the program needs. */
const MEMORY_SHARE = 1 / 4
/** History of an hour lets a watch outlast a long outage. Without compaction, the store grows until its quota. */
const RETENTION = '1h'

export type PassedFlags = Omit<MemberOptions, 'address' | 'peers' | 'secret' | 'logger' | 'signal'>

/** @throws OptionRefused for a value that the server would refuse, TypeError for an unknown or derived option */
export function setupOf(
  topology: Topology,
  own: Address,
  given: PassedFlags,
  tls: Certificates,
  warn: (message: string) => void,
): MemberSetup {
  const { dataDir, ...passed } = given
  if (typeof dataDir !== 'string' || dataDir === '' || dataDir === ':memory:')
    throw new OptionRefused('dataDir: a member needs a directory that outlasts restarts')
  const directory = resolve(dataDir, 'quorate')
  const [single, cluster] = [join(directory, 'single'), join(directory, 'cluster')]
  // A lost setting must not give this instance an empty store, and with it a second leader.
  const wasInCluster = existsSync(cluster)
  if (topology.isSingle && wasInCluster)
    throw new OptionRefused(`peers: missing, but ${directory} belongs to a member of a cluster`)
  const pem = (name: string): string => join(directory, 'tls', `${name}.pem`)
  const derived = derivedFlags(topology, own, pem)
  const set = Object.fromEntries(Object.entries(passed).filter(([, value]) => value !== undefined))
  const taken = Object.keys(set).find((name) => name in derived)
  if (taken !== undefined) throw new TypeError(`the option ${taken} follows from address, peers and secret`)
  const flags: FlagOptions = {
    initialClusterState: 'auto',
    // The secret already keeps clusters apart. A token that followed from it would forbid a rejoin after its change.
    initialClusterToken: 'quorate-service',
    quorateMemoryLimit: Math.max(MEMORY_BYTES_MIN, Math.floor(processMemory().availableBytes * MEMORY_SHARE)),
    ...(!('autoCompactionMode' in set) && { autoCompactionRetention: RETENTION }),
    ...set,
    ...derived,
    dataDir: topology.isSingle ? single : cluster,
  }
  checkedConfig(flags, passed, OWN_OPTIONS)
  if (!topology.isSingle && !wasInCluster && existsSync(single))
    warn(`the cluster does not get the keys that were written without peers; they stay in ${single}`)
  const variables = {
    ETCDCTL_ENDPOINTS: clientUrlOf({ host: localHostOf(own), port: own.port }),
    ETCDCTL_CACERT: pem('ca'),
    ETCDCTL_CERT: pem('client'),
    ETCDCTL_KEY: pem('client-key'),
  }
  const exports = Object.entries(variables).map(([name, text]) => `export ${name}='${text.replaceAll("'", `'\\''`)}'\n`)
  return {
    flags: argumentsOf({ ...flags }),
    lockPath: join(directory, 'lock'),
    files: {
      [pem('ca')]: tls.ca,
      [pem('client')]: tls.client.cert,
      [pem('client-key')]: tls.client.key,
      [pem('server')]: tls.server.cert,
      [pem('server-key')]: tls.server.key,
      [join(directory, 'tools.sh')]: exports.join(''),
    },
  }
}

function derivedFlags(
  { peers }: Topology,
  own: Address,
  pem: (name: string) => string,
): Required<Omit<FlagOptions, keyof MemberOptions>> {
  // The server binds only IP addresses, and behind NAT the machine does not have the one that the others dial.
  const listening = { host: isLoopback(own.host) ? localHostOf(own) : '0.0.0.0', port: own.port }
  return {
    name: own.name,
    listenClientUrls: clientUrlOf(listening),
    listenClientHttpUrls: undefined,
    listenPeerUrls: peerUrlOf(listening),
    advertiseClientUrls: clientUrlOf(own),
    initialAdvertisePeerUrls: peerUrlOf(own),
    initialCluster: peers.map((peer) => `${peer.name}=${peerUrlOf(peer)}`).join(),
    certFile: pem('server'),
    keyFile: pem('server-key'),
    trustedCaFile: pem('ca'),
    clientCertAuth: true,
    autoTls: undefined,
    peerCertFile: pem('server'),
    peerKeyFile: pem('server-key'),
    peerClientCertFile: pem('client'),
    peerClientKeyFile: pem('client-key'),
    peerTrustedCaFile: pem('ca'),
    peerClientCertAuth: true,
    peerAutoTls: undefined,
  }
}
