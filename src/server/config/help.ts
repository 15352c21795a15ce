// Texts of -h and --version.

import { FLAG_GROUPS } from './flag-table.js'

/** Version that the server reports to clients, tools and other members. */
export const SERVER_VERSION = '3.7.1'

const COMMANDS = `  etcd audit
    Search the audit log.

  etcd backup
    Back up a cluster continuously, and restore any moment.

  etcd decrypt
    Make a plain copy of an encrypted snapshot, or of files that a member kept.

  etcd gateway
    Pass connections on to the members of a cluster.

  etcd grpc-proxy
    Serve the API in front of a cluster, with shared watches and cached reads.

  etcd health
    Ask a member whether it serves.

  etcd leave
    End the membership of a member.

  etcd snapshot
    Save, check and restore snapshots.

  etcd status
    Show the members of a cluster, and what they do by themselves.

  etcd verify
    Check a data directory that no server uses.
`

/** Printed to standard error by -h and after every syntax error. */
export const usage = (): string => `Usage:

  etcd [flags]
    Start a server.

  etcd --version
    Print the version.

  etcd -h | --help
    Print this text and the list of flags.

  etcd --config-file
    Path of a configuration file. With it, other flags and the environment do not count.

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
  text += 'The unsafe flags break promises of the server: use them for recovery and tests only.\n\n'
  // Again: on a terminal the list of flags has pushed them out of sight.
  return `${text}Commands (each has --help; "quorate" is another name of "etcd"):\n\n${COMMANDS}\n`
}

export interface RuntimeNames {
  /** For example `v20.20.2`. */
  readonly nodeVersion: string
  /** Go's names: `linux`, `amd64`. */
  readonly os: string
  readonly arch: string
}

/** Has four lines. Tools parse the first one, so the labels are etcd's, regardless of the runtime. */
export const versionText = ({ nodeVersion, os, arch }: RuntimeNames): string =>
  `etcd Version: ${SERVER_VERSION}\nGit SHA: quorate\nGo Version: node ${nodeVersion}\nGo OS/Arch: ${os}/${arch}\n`
