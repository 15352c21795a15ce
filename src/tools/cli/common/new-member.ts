// Member of a new cluster whose data directory is created from a backup, with the flags of `etcdutl snapshot restore`.

import { resolve } from 'node:path'
import { type Parsed, newClusterProblem, parseCluster, parseUrlList, urlTexts } from '../../../server/config/index.js'
import { lookupHost } from '../../../host/index.js'
import type { RestoreTarget } from '../../../backup/snapshot/index.js'
import { KEYS_FLAG, keysOf } from './encryption-keys.js'
import type { Flag, FlagValues } from './flags.js'
import { CommandFailed } from './run.js'

const text = (name: string, value: string, help: string): Flag => ({ name, kind: 'string', value, help })

export const NEW_MEMBER_FLAGS: readonly Flag[] = [
  text('name', 'default', 'name of the restored member'),
  text('data-dir', '', 'data directory to create'),
  text('wal-dir', '', 'WAL directory, if it is to be outside of --data-dir'),
  text('initial-cluster', 'default=http://localhost:2380', 'members of the new cluster, each with its peer URLs'),
  text('initial-cluster-token', 'etcd-cluster', 'token of the new cluster'),
  text('initial-advertise-peer-urls', 'http://localhost:2380', 'peer URLs of the restored member'),
  KEYS_FLAG,
]

export type NewMember = Pick<RestoreTarget, 'name' | 'dataDir' | 'walDir' | 'initial' | 'token' | 'keys'>

/** @throws CommandFailed if the members cannot form a cluster */
export const newMemberOf = async (flags: FlagValues): Promise<NewMember> => {
  const name = flags.text('name')
  const initialCluster = must(parseCluster(flags.text('initial-cluster')))
  const advertisePeerUrls = must(parseUrlList(flags.text('initial-advertise-peer-urls'), false))
  const problem = await newClusterProblem({ name, initialCluster, advertisePeerUrls }, lookupHost)
  if (problem !== undefined) throw new CommandFailed(problem)
  const dataDir = flags.text('data-dir') || `${name}.etcd`
  const walDir = flags.text('wal-dir')
  const isUsual = walDir === '' || resolve(walDir) === resolve(dataDir, 'member/wal')
  return {
    name,
    dataDir,
    walDir: isUsual ? undefined : walDir,
    initial: [...initialCluster].map(([member, urls]) => ({ name: member, peerUrls: urlTexts(urls) })),
    keys: await keysOf(flags),
    token: flags.text('initial-cluster-token'),
  }
}

const must = <T>(parsed: Parsed<T>): T => {
  if (!parsed.ok) throw new CommandFailed(parsed.error)
  return parsed.value
}
