// Texts of -h and --version.

import { BUILD } from '../../base/index.js'
import { FLAG_GROUPS } from './flag-table.js'

/** Version that the server reports to clients, tools and other members: that of scripts/etcd-suite.mjs. */
export const SERVER_VERSION = '3.7.3'

/** quorate's own version, in `--version` and `quorate version`. */
export const BUILD_LINES = `quorate Version: ${BUILD.version}\nquorate Commit: ${BUILD.commit}\n`

const COMMANDS = `  etcd alarm
    List and clear alarms, as etcdctl does.

  etcd audit
    Search the audit log.

  etcd auth
    Turn authentication on and off, as etcdctl does.

  etcd backup
    Back up a cluster continuously, and restore it to any point in time.

  etcd cert
    Create and renew a CA, and certificates for members and clients.

  etcd compaction
    Discard old history, as etcdctl does.

  etcd decrypt
    Decrypt a full snapshot of an archive, or files that an encrypted member set aside.

  etcd defrag
    Return unused space to the file system, as etcdctl does.

  etcd del
    Delete keys, as etcdctl does.

  etcd downgrade
    Lower the version of the cluster, as etcdctl does.

  etcd du
    Show the space that prefixes and keys take.

  etcd elect
    Take part in an election, as etcdctl does.

  etcd endpoint
    Show the health, status or hash of members, as etcdctl does.

  etcd gateway
    Forward TCP connections to the members of a cluster.

  etcd get
    Read keys, as etcdctl does.

  etcd grpc-proxy
    Serve the API in front of a cluster, with shared watches and cached reads.

  etcd health
    Check whether members serve clients.

  etcd history
    Show the revisions of a key, and who made them.

  etcd lease
    Grant, renew, list and revoke leases, as etcdctl does.

  etcd leave
    Remove a member from its cluster gracefully.

  etcd lock
    Hold a lock, as etcdctl does.

  etcd member
    List, add, change and remove members, as etcdctl does.

  etcd move-leader
    Make another member the leader, as etcdctl does.

  etcd options
    List the flags that etcdctl's commands share.

  etcd put
    Write a key, as etcdctl does.

  etcd role
    Manage roles and their permissions, as etcdctl does.

  etcd snapshot
    Save, check and restore snapshots.

  etcd status
    Show the members of a cluster, their health and their automatic actions.

  etcd top
    Show the busiest clients, prefixes and keys of a cluster.

  etcd txn
    Run a transaction, as etcdctl does.

  etcd undelete
    Bring deleted keys back, from history or an archive.

  etcd user
    Manage users, as etcdctl does.

  etcd verify
    Check the data directory of a stopped member.

  etcd version
    Print the version and the commit of quorate.

  etcd watch
    Print the changes of keys, as etcdctl does.
`

/** Text that -h and syntax errors print to standard error. */
export const usage = (): string => `Usage:

  etcd [flags]
    Start a server.

  etcd --version
    Print the version.

  etcd -h | --help
    Print this text and the list of flags.

  etcd help <command>
    Print the help of a command.

  etcd --config-file
    Path of a configuration file. With it, other flags and the environment are ignored.

${COMMANDS}
`

/** List of the flags, for standard output. */
export const flagHelp = (): string => {
  let text = '\n'
  for (const { title, shown, flags } of FLAG_GROUPS) {
    if (!shown) continue
    text += `${title}:\n`
    for (const [name, { initial, help }] of Object.entries(flags)) text += `  --${name} '${initial}'\n    ${help}\n`
    text += '\n'
  }
  text += "The unsafe flags break the server's guarantees: use them for recovery and tests only.\n\n"
  // The commands are repeated, because the flags have pushed the first list off the screen.
  return `${text}Commands (each has --help; "quorate" is another name of "etcd"):\n\n${COMMANDS}\n`
}

export interface RuntimeNames {
  /** Version of Node.js, such as `v20.20.2`. */
  readonly nodeVersion: string
  /** Go's names: `linux`, `amd64`. */
  readonly os: string
  readonly arch: string
}

/** Tools parse the first four lines, so their labels are etcd's, regardless of the runtime. */
export const versionText = ({ nodeVersion, os, arch }: RuntimeNames): string =>
  `etcd Version: ${SERVER_VERSION}\nGit SHA: quorate\nGo Version: node ${nodeVersion}\nGo OS/Arch: ${os}/${arch}\n` +
  BUILD_LINES
