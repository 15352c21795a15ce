// `quorate leave`: ends the membership of one member in order, by etcd's own API. The server process ends by itself then.

import { hexId } from '../../base/index.js'
import { Client, callFailure } from '../../client/index.js'
import { etcdserverpb } from '../../proto/index.js'
import type { Command } from './command.js'
import { CONNECTION_FLAGS, connectionOf } from './common/connection.js'
import type { FlagValues } from './common/flags.js'
import { plainText } from './common/format.js'
import { eventHistoryAt } from './common/journal-page.js'
import { type Answer, askAt, membersOf, reasonOf, statusOf } from './common/members.js'
import { type OwnServer, ownServer } from './common/own-server.js'
import { CommandFailed, Exit, type Subcommand, exitWith, runSubcommand } from './common/run.js'
import { SERVICE_ACCOUNT, reasonToStay } from './common/stateful-set.js'

const { ClusterService, MaintenanceService } = etcdserverpb

/** Limit for the request to Kubernetes, unless --dial-timeout is longer. */
const KUBERNETES_MS = 5_000
/** Limit of one attempt to hand over the leadership, or to leave. Consensus drops a change while another is under way. */
const ATTEMPT_MS = 3_000
/** Limit for questions to other members, which may be down. */
const LOOK_MS = 1_000
/** Limit for a login, which costs the server much processor time. */
const LOGIN_MS = 10_000
const PAUSE_MS = 250
/** Connections count as healthy after five seconds. */
const UNSETTLED_MS = 7_000

const LEARNER_OF_ETCD = 'etcd removes a learner only at another member: etcdctl member remove ID'

/** `serviceAccount`: directory with the credentials for Kubernetes. */
export const leaveCommand = (serviceAccount = SERVICE_ACCOUNT): Subcommand => ({
  usage: '[--endpoints {member}] [flags]',
  summary:
    'Ends the membership of one member; a leader hands over first. The server process then ends with code 0.\n' +
    'Without --endpoints: the member that the ETCD_ variables of this environment configure, else 127.0.0.1:2379',
  environment: 'ETCDCTL',
  flags: [
    { name: 'endpoints', kind: 'string', value: '', help: 'gRPC endpoint of the member that leaves' },
    {
      name: 'if-scaled-down',
      kind: 'bool',
      value: 'false',
      help: 'leave only if the StatefulSet of this pod wants fewer pods; otherwise, and in doubt, do nothing',
    },
    ...CONNECTION_FLAGS,
    { name: 'command-timeout', kind: 'duration', value: '20s', help: 'timeout of the whole command' },
    { name: 'keepalive-time', kind: 'duration', value: '2s', help: 'keepalive time of the connection' },
  ],
  run: async (flags, args) => {
    if (args.length > 0) throw new CommandFailed('leave takes no arguments', Exit.badArguments)
    const endMs = performance.now() + (flags.durationMs('command-timeout') || Infinity)
    const isHook = flags.isOn('if-scaled-down')
    if (isHook) {
      const limitMs = Math.max(KUBERNETES_MS, flags.durationMs('dial-timeout'))
      const timeoutMs = Math.floor(Math.min(limitMs, endMs - performance.now()))
      const reason = await reasonToStay({ env: process.env, serviceAccount, timeoutMs })
      if (reason !== undefined) {
        process.stdout.write(`The member stays: ${reason}\n`)
        return
      }
    }
    const servers = await serversOf(flags)
    // gRPC sends the host name in TLS even for an IP address, for which Node.js would print a warning.
    process.noDeprecation = true
    // The pod of a hook ends whether or not its member has left, so giving up early would only cost the quorum.
    const departure = new Departure(servers, endMs, isHook ? Infinity : UNSETTLED_MS)
    try {
      process.stdout.write(`${await departure.run()}\n`)
    } catch (error) {
      if (error instanceof CommandFailed) throw error
      const isLearner = detailsOf(error) === 'etcdserver: rpc not supported for learner'
      throw new CommandFailed(isLearner ? LEARNER_OF_ETCD : reasonOf(error))
    } finally {
      departure.close()
    }
  },
})

export const leave: Command = (words) => runSubcommand('quorate leave', leaveCommand(), words).then(exitWith)

const serversOf = async (flags: FlagValues): Promise<OwnServer> => {
  const connection = await connectionOf(flags)
  const endpoint = flags.text('endpoints')
  if (endpoint === '') return ownServer(connection, flags)
  if (!endpoint.includes(',')) return { own: { ...connection, endpoint }, others: connection }
  throw new CommandFailed(`one member leaves at a time: name it with --endpoints, not ${endpoint}`, Exit.badArguments)
}

class Departure {
  readonly #servers: OwnServer
  readonly #endMs: number
  readonly #unsettledMs: number
  #client: Client | undefined
  #self = new etcdserverpb.Member()
  /** The other members that vote. */
  #others: readonly etcdserverpb.Member[] = []

  /** `endMs`: when to give up, in the time of `performance.now`. `unsettledMs`: how long to retry in an unhealthy cluster. */
  constructor(servers: OwnServer, endMs: number, unsettledMs: number) {
    this.#unsettledMs = unsettledMs
    this.#servers = servers
    this.#endMs = endMs
  }

  /** Resolves with a line for people once the member is gone from the list. */
  async run(): Promise<string> {
    // Logging in may take longer than a connection may.
    const client = (this.#client = await this.#patiently(() => Client.connect(this.#servers.own)))
    const found = await this.#patiently(() => statusOf(client, this.#leftMs()))
    const id = found.header!.memberId
    this.#self.id = id
    const members = await this.#patiently(() => membersOf(client, this.#leftMs(), !found.isLearner))
    this.#self = members.find((member) => member.id === id) ?? this.#self
    this.#others = members.filter((member) => member.id !== id && !member.isLearner)
    if (this.#others.length === 0) {
      throw new CommandFailed('this is the only voting member: without it there is no cluster, and its data is lost')
    }
    if (found.leader === id) await this.#handOver(client)
    await this.#remove(client)
    return `${nameOf(this.#self)} has left the cluster`
  }

  close(): void {
    this.#client?.close()
  }

  /** Repeats what fails for a moment only, such as during an election. */
  async #patiently<T>(ask: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await ask()
      } catch (error) {
        if (!isPassing(error) || this.#leftMs() <= PAUSE_MS) throw error
        await pause()
      }
    }
  }

  /** Tries those first that answer, the most advanced one before others. A removed leader would cost an election. */
  async #handOver(client: Client): Promise<void> {
    const { moveLeader } = MaintenanceService.methods
    const answers = await Promise.all(this.#others.map((other) => this.#statusOf(other)))
    const targets = this.#others
      .map(({ id }, i) => ({ id, index: answers[i]?.kind === 'ok' ? answers[i].value.raftAppliedIndex : -1 }))
      .sort((a, b) => b.index - a.index)
    for (const { id: targetId } of targets) {
      const request = Object.assign(new etcdserverpb.MoveLeaderRequest(), { targetId })
      const timeoutMs = Math.min(ATTEMPT_MS, this.#leftMs())
      try {
        await client.unary(MaintenanceService.name, moveLeader, request, timeoutMs)
        return
      } catch (error) {
        // Somebody else leads already.
        if (detailsOf(error) === 'etcdserver: not leader') return
        if (detailsOf(error).includes('permission denied')) throw error
      }
    }
  }

  async #remove(client: Client): Promise<void> {
    const request = Object.assign(new etcdserverpb.MemberRemoveRequest(), { id: this.#self.id })
    const { memberRemove } = ClusterService.methods
    let refusedMs = Infinity
    for (;;) {
      try {
        await client.unary(ClusterService.name, memberRemove, request, Math.min(ATTEMPT_MS, this.#leftMs()))
        return
      } catch (error) {
        const details = detailsOf(error)
        if (details === 'etcdserver: member not found') return
        if (details === 'etcdserver: unhealthy cluster') {
          refusedMs = Math.min(refusedMs, performance.now())
          const isOver = performance.now() - refusedMs > this.#unsettledMs || this.#leftMs() <= 2 * PAUSE_MS
          if (isOver) throw await this.#unhealthy()
        } else if (!isPassing(error)) throw error
        // The answer may be lost, and the server has ended since.
        else if (await this.#isGone()) return
        if (this.#leftMs() <= PAUSE_MS) {
          throw new CommandFailed(`the member could not leave in time: ${reasonOf(error)}`)
        }
      }
      await pause()
    }
  }

  async #unhealthy(): Promise<CommandFailed> {
    const answers = await Promise.all(this.#others.map((other) => this.#statusOf(other)))
    const silent = this.#others.flatMap((other, i) => {
      const answer = answers[i]
      return answer?.kind === 'failed' && answer.isSilent ? [nameOf(other)] : []
    })
    const who = silent.length === 0 ? 'not all members are connected' : `no answer from ${silent.join(', ')}`
    return new CommandFailed(`the cluster could lose its quorum without this member: ${who}`)
  }

  /** Asks the other members, as this one may have ended. Some of them may be leaving too. */
  async #isGone(): Promise<boolean> {
    const timeoutMs = Math.min(LOGIN_MS, this.#leftMs())
    const asked = this.#others.map(async ({ clientUrls }) => {
      const options = { ...this.#servers.others, dialTimeoutMs: timeoutMs }
      if (this.#servers.isAnonymous === true) {
        // The member list needs a user. The journal has a link to each other member.
        const pages = await Promise.all(clientUrls.map((url) => eventHistoryAt(url, options.tls, timeoutMs)))
        if (pages.some((page) => page?.links?.every(({ id }) => id !== hexId(this.#self.id)))) return
      }
      const answer = await askAt(clientUrls, options, (client) => membersOf(client, timeoutMs, true))
      if (answer.kind === 'failed' || answer.value.some(({ id }) => id === this.#self.id)) throw new Error('not known')
    })
    return Promise.any(asked).then(
      () => true,
      () => false,
    )
  }

  #statusOf({ clientUrls }: etcdserverpb.Member): Promise<Answer<etcdserverpb.StatusResponse>> {
    const options = { ...this.#servers.others, dialTimeoutMs: LOOK_MS }
    return askAt(clientUrls, options, (client) => statusOf(client, LOOK_MS))
  }

  #leftMs(): number {
    return Math.max(1, this.#endMs - performance.now())
  }
}

const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, PAUSE_MS))

const nameOf = ({ id, name }: etcdserverpb.Member): string => plainText(name || hexId(id))

/** gRPC's codes DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED and UNAVAILABLE. */
const isPassing = (error: unknown): boolean => [4, 8, 14].includes(callFailure(error)?.code ?? -1)

const detailsOf = (error: unknown): string => callFailure(error)?.details ?? ''
