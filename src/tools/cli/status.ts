// `quorate status`: the members of a cluster, their state, and what they do by themselves, for people.

import { hexId } from '../../base/index.js'
import type { ClientOptions } from '../../client/index.js'
import type { etcdserverpb } from '../../proto/index.js'
import type { Command } from './command.js'
import { CONNECTION_FLAGS, connectionOf } from './common/connection.js'
import type { FlagValues } from './common/flags.js'
import { plainText } from './common/format.js'
import { type MemberPage, isHealthyAt, eventHistoryAt } from './common/journal-page.js'
import { askAt, membersOf, statusOf } from './common/members.js'
import { ownServer } from './common/own-server.js'
import { CommandFailed, Exit, type Subcommand, exitWith, runSubcommand } from './common/run.js'
import { LinkMap, type LinkedMember } from './common/status-links.js'
import { type ClusterState, type MemberState, statusText } from './common/status-text.js'

const command: Subcommand = {
  usage: '[flags]',
  summary:
    'Shows the members of a cluster with their state and broken links, whether each can be stopped now,\n' +
    'and what they do and wait for by themselves.\n' +
    'Exit code 0: the cluster is healthy, with all members at work; 1: it is not',
  environment: 'ETCDCTL',
  flags: [
    { name: 'endpoints', kind: 'string', value: '', help: 'gRPC endpoints, each of any member' },
    { name: 'write-out', short: 'w', kind: 'string', value: 'simple', help: 'set the output format (json, simple)' },
    ...CONNECTION_FLAGS,
    { name: 'command-timeout', kind: 'duration', value: '5s', help: 'timeout of each question' },
    { name: 'keepalive-time', kind: 'duration', value: '2s', help: 'keepalive time of the connection' },
  ],
  run: async (flags, args) => {
    if (args.length > 0) throw new CommandFailed('status takes no arguments', Exit.badArguments)
    const format = flags.text('write-out')
    if (format !== 'simple' && format !== 'json') throw new CommandFailed('unsupported output format', Exit.badFormat)
    // gRPC sends the host name in TLS even for an IP address, for which Node.js would print a warning.
    process.noDeprecation = true
    const state = await new Survey(flags, await connectionOf(flags)).run()
    const { stdout } = process
    const isPlain = !stdout.isTTY || Boolean(process.env['NO_COLOR']) || process.env['TERM'] === 'dumb'
    const shape = { columns: stdout.isTTY ? stdout.columns : Infinity, colours: !isPlain, nowMs: Date.now() }
    stdout.write(format === 'json' ? `${JSON.stringify(state)}\n` : statusText(state, shape))
    if (!state.healthy) throw new CommandFailed(state.problem)
  },
}

export const status: Command = (words) => runSubcommand('quorate status', command, words).then(exitWith)

interface Look {
  readonly status: etcdserverpb.StatusResponse | undefined
  /** Undefined if the member does not answer. */
  readonly endpoint: string | undefined
  /** Why there is no status. */
  readonly reason: string
  /** False if the member refuses to tell. */
  readonly isSilent: boolean
  readonly eventHistory: MemberPage | undefined
  /** Result of /health, for a member that was sent no password and therefore gives no status. */
  readonly isHealthy?: boolean
}

class Survey {
  readonly #endpoints: readonly string[]
  /** For the endpoints. */
  readonly #options: Omit<ClientOptions, 'endpoint'>
  /** For members of the list that none of the endpoints is. */
  readonly #others: Omit<ClientOptions, 'endpoint'>
  readonly #isAnonymous: boolean
  readonly #timeoutMs: number

  constructor(flags: FlagValues, connection: Omit<ClientOptions, 'endpoint'>) {
    const given = flags.text('endpoints').split(',')
    const endpoints = given.map((endpoint) => endpoint.trim()).filter((endpoint) => endpoint !== '')
    const { own, others, isAnonymous = false } = ownServer(connection, flags)
    const isGiven = endpoints.length > 0
    this.#endpoints = isGiven ? [...new Set(endpoints)] : [own.endpoint]
    this.#options = isGiven ? connection : own
    this.#others = isGiven ? connection : others
    this.#isAnonymous = !isGiven && isAnonymous
    this.#timeoutMs = flags.durationMs('command-timeout') || Infinity
  }

  async run(): Promise<ClusterState> {
    const given = await Promise.all(this.#endpoints.map((endpoint) => this.#look([endpoint])))
    const members = await this.#members(given)
    const looks = await Promise.all(
      members.map(async (member) => {
        const known = given.find(({ status }) => status?.header?.memberId === member.id)
        return known ?? this.#look(member.clientUrls, member.id)
      }),
    )
    const states = members.map((member, i) => stateOf(member, looks[i]!, looks))
    const linked = await Promise.all(
      members.map((member, i) => this.#linked(member, states[i]!, looks[i]!, given.includes(looks[i]!))),
    )
    const map = new LinkMap(linked)
    const known = states.map((state, i) => ({ ...state, ...map.verdictOf(linked[i]!) }))
    // Endpoints of nobody in the list: members that wait for their place, or do not answer.
    const others = given.flatMap((look, i) => {
      const endpoint = this.#endpoints[i]!
      const isListed = members.some(
        ({ id, clientUrls }) =>
          id === look.status?.header?.memberId ||
          hexId(id) === look.eventHistory?.id ||
          clientUrls.some((url) => isSame(url, endpoint)),
      )
      return isListed ? [] : [strangerAt(endpoint, look)]
    })
    return clusterOf([...known, ...others], looks, map)
  }

  async #linked(member: etcdserverpb.Member, state: MemberState, look: Look, isGiven: boolean): Promise<LinkedMember> {
    const { endpoint, eventHistory, isSilent } = look
    const links = eventHistory?.id === state.id ? eventHistory.links : undefined
    const read = () =>
      askAt([endpoint!], isGiven ? this.#options : this.#others, (client) => membersOf(client, this.#timeoutMs, true))
    const isAsked = links === undefined && state.role === 'voter' && state.health === 'ok' && endpoint !== undefined
    return {
      id: state.id,
      name: state.name || state.id,
      peerUrls: member.peerUrls.map(plainText),
      links,
      isVoter: !member.isLearner,
      isLeader: state.role === 'leader',
      lag: state.lag ?? 0,
      answers:
        links !== undefined || (!isSilent && state.health !== 'new' && !look.reason.startsWith('another member')),
      reachesLeader: isAsked && (await read()).kind === 'ok',
    }
  }

  /** Serializable, so that it works without a quorum. Learners of etcd do not tell. */
  async #members(looks: readonly Look[]): Promise<readonly etcdserverpb.Member[]> {
    const voters = looks.filter(({ status }) => status?.isLearner === false)
    const learners = looks.filter(({ status }) => status?.isLearner === true)
    const endpoints = [...voters, ...learners].flatMap(({ endpoint }) => endpoint ?? [])
    if (endpoints.length === 0) return []
    const answer = await askAt(endpoints, this.#options, (client) => membersOf(client, this.#timeoutMs, false))
    const found = answer.kind === 'ok' ? answer.value : []
    return [...found].sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
  }

  /** `id`: the member that should answer. */
  async #look(endpoints: readonly string[], id?: bigint): Promise<Look> {
    const options = id === undefined ? this.#options : this.#others
    const [answer, eventHistories] = await Promise.all([
      askAt(endpoints, options, async (client) => {
        const found = await statusOf(client, this.#timeoutMs)
        if (id === undefined || found.header?.memberId === id) return found
        throw new Error('another member answers at its client URL')
      }),
      Promise.all(endpoints.map((endpoint) => eventHistoryAt(endpoint, options.tls, this.#timeoutMs))),
    ])
    const eventHistory = eventHistories.find((page) => page !== undefined)
    if (answer.kind === 'ok')
      return { status: answer.value, endpoint: answer.endpoint, reason: '', isSilent: false, eventHistory }
    const isOther = answer.reason.startsWith('another member')
    const failed = {
      status: undefined,
      endpoint: undefined,
      ...answer,
      eventHistory: isOther ? undefined : eventHistory,
    }
    if (id === undefined || !this.#isAnonymous || !answer.reason.includes('user name is empty')) return failed
    if (eventHistory !== undefined && eventHistory.id !== hexId(id))
      return { ...failed, reason: 'another member answers at its client URL', eventHistory: undefined }
    const checks = await Promise.all(endpoints.map((endpoint) => isHealthyAt(endpoint, options.tls, this.#timeoutMs)))
    return { ...failed, reason: 'its health check fails', isHealthy: checks.includes(true) }
  }
}

const isSame = (url: string, endpoint: string): boolean => hostOf(url) === hostOf(endpoint)
const hostOf = (url: string): string => url.replace(/^\w+:\/\//, '').replace(/\/$/, '')

const eventHistoryOf = ({ eventHistory }: Look): Pick<MemberState, 'steps' | 'waits'> => ({
  steps: eventHistory?.steps ?? [],
  waits: eventHistory?.waits ?? [],
})

const stateOf = (member: etcdserverpb.Member, look: Look, all: readonly Look[]): MemberState => {
  const { status, endpoint = member.clientUrls[0] ?? '', reason } = look
  const base = {
    id: hexId(member.id),
    name: plainText(member.name),
    endpoint: plainText(endpoint),
    ...eventHistoryOf(look),
  }
  const role = member.isLearner ? 'learner' : 'voter'
  if (look.isHealthy === true) {
    const isLeader = all.some((other) => other.status?.leader === member.id)
    return { ...base, role: isLeader ? 'leader' : role, health: 'ok', problem: '' }
  }
  if (status === undefined) {
    const isNew = member.name === ''
    return {
      ...base,
      role,
      health: isNew ? 'new' : look.isSilent ? 'down' : 'ill',
      problem: isNew ? 'it has not started yet' : reason,
    }
  }
  const committed = Math.max(...all.map((other) => other.status?.raftIndex ?? 0))
  const errors = status.errors.filter((text) => !ALARM.test(text)).map(plainText)
  const problem = status.leader === 0n ? 'no leader' : errors.join(', ')
  return {
    ...base,
    role: status.leader === member.id ? 'leader' : role,
    health: problem === '' ? 'ok' : 'ill',
    problem,
    version: plainText(status.version),
    // Members of etcd 3.3 do not tell what they have applied.
    ...(status.raftAppliedIndex > 0 && { lag: Math.max(0, committed - status.raftAppliedIndex) }),
    sizeBytes: status.dbSize,
    ...(status.dbSizeInUse > 0 && { usedBytes: status.dbSizeInUse }),
    ...(status.dbSizeQuota > 0 && { quotaBytes: status.dbSizeQuota }),
  }
}

const strangerAt = (endpoint: string, look: Look): MemberState => {
  const { eventHistory, status, reason } = look
  const base = { endpoint: plainText(endpoint), ...eventHistoryOf(look) }
  if (status === undefined) {
    const { id, name } = eventHistory ?? { id: '', name: '' }
    const isWaiting = eventHistory !== undefined && id === ''
    const problem = isWaiting ? 'it has no place in a cluster yet' : reason
    return { ...base, id, name, role: '', health: isWaiting ? 'waiting' : look.isSilent ? 'down' : 'ill', problem }
  }
  const id = status.header === undefined ? '' : hexId(status.header.memberId)
  const problem = 'no member tells who belongs to its cluster'
  const role = status.isLearner ? 'learner' : ''
  return {
    ...base,
    id,
    name: eventHistory?.name ?? '',
    role,
    health: 'ill',
    problem,
    version: plainText(status.version),
  }
}

const ALARM = /^memberID:(\d+) alarm:(\w+)/

const clusterOf = (members: readonly MemberState[], looks: readonly Look[], map: LinkMap): ClusterState => {
  const headers = looks.flatMap(({ status }) => status?.header ?? [])
  const texts = new Set(looks.flatMap(({ status }) => status?.errors ?? []))
  const alarms = [...texts].flatMap((text) => {
    const [, id, alarm] = ALARM.exec(text) ?? []
    if (id === undefined || alarm === undefined) return []
    const member = hexId(BigInt(id))
    return [{ alarm, member: members.find((one) => one.id === member)?.name || member }]
  })
  const ill = members.filter(({ health }) => health !== 'ok')
  const leaders = new Set(looks.flatMap(({ status }) => (status === undefined ? [] : [status.leader])))
  const links = map.broken
  const cut = links.find(({ works }) => !works)
  const heldVersion = looks.find(({ eventHistory }) => eventHistory?.heldVersion !== undefined)?.eventHistory
    ?.heldVersion
  const problem =
    ill.length > 0
      ? `${ill.length} of ${members.length} members ${ill.length === 1 ? 'is' : 'are'} not well`
      : alarms.length > 0
        ? `alarm ${alarms.map(({ alarm }) => alarm).join(', ')}`
        : leaders.size > 1
          ? 'the members do not agree on a leader'
          : cut === undefined
            ? ''
            : `no messages travel between ${cut.from} and ${cut.to}`
  const clusterId = headers[0] === undefined ? '' : hexId(headers[0].clusterId)
  return {
    clusterId,
    healthy: problem === '',
    problem,
    alarms,
    members,
    links,
    unknownLinks: map.unknown,
    ...(heldVersion !== undefined && { heldVersion }),
  }
}
