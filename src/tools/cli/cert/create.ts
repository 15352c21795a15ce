// `quorate cert create`: makes the CA, members and clients that a directory lacks, and changes nothing that it has.

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { isIp } from '../../../base/index.js'
import { textFlag } from '../common/flags.js'
import { CommandFailed, type Subcommand, badArguments } from '../common/run.js'
import { Authority, DAYS_FLAG, certificatesText, daysOf, validityText } from './authority.js'
import { Changes } from './changes.js'
import { DIRECTORY_FLAG, type Holder, type Pair, directoryOf, readDirectory, readSettings } from './directory.js'
import { CA, type MemberArgument, parseMember, parseName } from './names.js'
import { type ClusterSettings, PEER_NAME, SETTINGS_FILE, peerUrlOf, settingsText } from './settings.js'

const LOCAL_HOSTS = ['localhost', '127.0.0.1', '::1']

export const create: Subcommand = {
  usage: '[NAME[=HOST,...]]... [flags]',
  summary: 'Creates a CA, and certificates and settings for members and clients',
  details: `Each argument is a member, with its IP addresses and DNS names; its URLs use the first:

  quorate cert create m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3

Copy the files of pki/m1 to /etc/quorate on m1, and so on. A later run adds members and clients, and
overwrites nothing.`,
  flags: [
    DIRECTORY_FLAG,
    DAYS_FLAG,
    textFlag(
      'client',
      '',
      'users to create client certificates for, separated by commas; with a new CA, root unless given',
    ),
  ],
  run: async (flags, args) => {
    const [path, days, nowMs] = [directoryOf(flags), daysOf(flags), Date.now()]
    const members = args.map(parseMember)
    const named = flags.list('client').map(parseName)
    if (members.length + named.length === 0)
      throw badArguments('cert create needs a member, such as m1=10.0.0.1, or --client')
    const { ca, holders } = readDirectory(path)
    const clients = named.length === 0 && ca === undefined ? ['root'] : named
    refuseTwins(members, clients, holders)
    const holderOf = (name: string): Holder | undefined => holders.find((holder) => holder.name === name)
    for (const member of members) refuseOtherHosts(member, holderOf(member.name), path)
    const added = members.filter(({ name }) => holderOf(name) === undefined)
    const cluster = added.length === 0 ? undefined : clusterOf(path, holders, added)
    const authority =
      ca === undefined ? await Authority.create(join(path, CA), nowMs, days) : new Authority(ca, nowMs, days)

    const changes = new Changes()
    const lines: string[] = []
    const report = (verb: string, what: string, { certificate }: Pair): void =>
      void lines.push(`${verb} ${what}, ${validityText(certificate, nowMs)}\n`)
    if (ca === undefined) {
      changes.directory(path, 0o700)
      changes.pair('create', authority.ca)
      report('Created', `the CA in ${authority.ca.stem}.crt`, authority.ca)
    }
    for (const member of members) {
      const directory = join(path, member.name)
      const kept = holderOf(member.name)?.pairs[0]
      const pair = kept ?? (await addMember(changes, authority, directory, member, cluster))
      report(kept ? 'Kept' : 'Created', `member ${member.name} in ${directory}`, pair)
    }
    for (const name of clients) {
      const kept = holderOf(name)?.pairs[0]
      const pair = kept ?? (await authority.issue(join(path, name), name, ['client'], []))
      if (kept === undefined) changes.pair('create', pair)
      report(kept ? 'Kept' : 'Created', `client ${name} in ${pair.stem}.crt`, pair)
    }
    await changes.write()
    process.stdout.write(lines.join(''))
    if (authority.warning !== undefined) process.stderr.write(`Warning: ${authority.warning}\n`)
    if (added.length > 0 && cluster === undefined) {
      process.stderr.write(
        `Warning: the other members have no ${SETTINGS_FILE}, so the new ones get none. Add their names to --peer-cert-allowed-cn\n`,
      )
    }
  },
}

/** Adds the files of a member, and returns its server's pair. Without `cluster` it gets no settings. */
async function addMember(
  changes: Changes,
  authority: Authority,
  directory: string,
  member: MemberArgument,
  cluster: ClusterSettings | undefined,
): Promise<Pair> {
  const hosts = [...new Set([...member.hosts, ...LOCAL_HOSTS])]
  // etcd dials its own client port with the server's certificate, so that one is a client's too.
  const issue = (role: string, commonName: string): Promise<Pair> =>
    authority.issue(join(directory, role), commonName, ['server', 'client'], hosts)
  const server = await issue('server', member.name)
  changes.directory(directory, 0o755)
  // The settings come first: a member that has keys but no settings is then never one that was cut short.
  if (cluster !== undefined) changes.file('create', join(directory, SETTINGS_FILE), settingsText(member, cluster))
  changes.file('create', join(directory, `${CA}.crt`), certificatesText(authority.ca))
  changes.pair('create', server)
  changes.pair('create', await issue('peer', cluster === undefined ? member.name : PEER_NAME))
  return server
}

/** The first members bootstrap a cluster, and later ones join it. Returns undefined if no earlier one has settings. */
function clusterOf(
  path: string,
  holders: readonly Holder[],
  added: readonly MemberArgument[],
): ClusterSettings | undefined {
  const earlier = holders.filter(({ kind }) => kind === 'member')
  const known = earlier.flatMap(({ name }) => {
    const settings = readSettings(path, name)
    return settings === undefined ? [] : [{ name, ...settings }]
  })
  if (earlier.length > 0 && known.length === 0) return undefined
  const other = known.find(({ token }) => token !== known[0]!.token)
  if (other !== undefined) {
    const files = [known[0]!, other].map(({ name }) => join(path, name, SETTINGS_FILE)).join(' and ')
    throw new CommandFailed(`${files} differ in ETCD_INITIAL_CLUSTER_TOKEN. Give both the token of the cluster`)
  }
  const peers = new Map(known.map(({ name, peerUrl }) => [name, peerUrl]))
  for (const member of added) {
    const url = peerUrlOf(member)
    const [owner] = [...peers].find(([, taken]) => taken === url) ?? []
    if (owner !== undefined) {
      const remedy = known.some(({ name }) => name === owner)
        ? `. If ${owner} is gone, remove ${join(path, owner)}`
        : ''
      throw badArguments(`${owner} and ${member.name} would both have the peer URL ${url}${remedy}`)
    }
    peers.set(member.name, url)
  }
  const token = known[0]?.token ?? `cluster-${randomBytes(8).toString('hex')}`
  return { peers, token, state: known.length === 0 ? 'auto' : 'join' }
}

/** A name is that of a user, and of files on systems that ignore case. So it has one holder, in one spelling. */
function refuseTwins(members: readonly MemberArgument[], clients: readonly string[], holders: readonly Holder[]): void {
  const wanted = [
    ...members.map(({ name }) => ({ kind: 'member', name })),
    ...clients.map((name) => ({ kind: 'client', name })),
  ]
  for (const [i, { kind, name }] of wanted.entries()) {
    const others = [...wanted.slice(0, i), ...holders.filter((holder) => holder.kind !== kind || holder.name !== name)]
    const twin = others.find((other) => other.name.toLowerCase() === name.toLowerCase())
    if (twin !== undefined) throw badArguments(`the ${kind} ${name} has the name of the ${twin.kind} ${twin.name}`)
  }
}

function refuseOtherHosts({ name, hosts }: MemberArgument, holder: Holder | undefined, path: string): void {
  for (const { certificate, stem } of holder?.pairs ?? []) {
    const isNamed = (host: string) =>
      isIp(host) ? certificate.checkIP(host) : certificate.checkHost(host, { subject: 'never' })
    const missing = hosts.find((host) => isNamed(host) === undefined)
    if (missing === undefined) continue
    throw new CommandFailed(
      `${stem}.crt exists, and is not for ${missing}. To give up its key, remove ${join(path, name)} first`,
    )
  }
}
