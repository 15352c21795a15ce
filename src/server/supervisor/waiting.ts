// Finds out why an instance cannot start yet, and tells the program.

import { errorCode, errorText } from '../../base/index.ts'
import { getFromMember } from '../../net/index.ts'
import { UNKNOWN_CA } from '../../trust/index.ts'
import type { Certificates } from './certificates.ts'
import type { Log, Wait } from './log.ts'
import { type Address, clientUrlOf, peerUrlOf } from './topology.ts'

const PROBE_MS = 2000
/** Time before a wait is first reported. Shorter waits are normal when instances start together. */
const PATIENCE_MS = 2000
const REPEAT_MS = 30_000
/** Errors that suggest that a member distrusts our certificate: it closes the connection right after the handshake. */
const REFUSED_US = /^(?:ECONNRESET|EPIPE|ERR_SSL_.*ALERT.*)$/
const OPENSSL_UNKNOWN_CA = /unable to (?:verify|get)|self-signed/

/** The leader does not promote a new member while that needs the vote of one that is down. */
const REMOVE_FIRST = 'if one of these is gone for good, remove it first, with `quorate member remove ID`'

const NOT_READY = 'is not ready'
export const OTHER_SECRET = 'has another secret'

/** Reason why a member cannot serve this instance, such as "is not ready"; undefined if it can. */
export type ReadinessProblem = string | undefined

/** Requests `/readyz` of a member, and returns why it cannot serve this instance, if so. Never rejects. */
export async function probeReadiness(
  address: Omit<Address, 'name'>,
  { ca, client }: Certificates,
): Promise<ReadinessProblem> {
  const get = (url: string, path: string) => getFromMember(url, path, PROBE_MS, { ca, ...client })
  try {
    const { status } = await get(clientUrlOf(address), '/readyz')
    return status === 200 ? undefined : NOT_READY
  } catch (error) {
    if (errorText(error).includes(UNKNOWN_CA) || OPENSSL_UNKNOWN_CA.test(errorText(error))) return OTHER_SECRET
    if (REFUSED_US.test(errorCode(error) ?? ''))
      return 'closes the connection; it may lack the first secret of this instance'
    // Without a quorum, `/readyz` takes longer than the probe, and a member that has just started responds only to its
    // peers. Calling it unreachable would send the reader to the firewall.
    return Promise.any([clientUrlOf(address), peerUrlOf(address)].map((url) => get(url, '/version'))).then(
      () => NOT_READY,
      () => `is not reachable (${errorText(error)})`,
    )
  }
}

/** Returns the reason for a wait in which the member that holds this worker's directory has `problem`, if that is one. */
export const holderProblem = (problem: ReadinessProblem): Wait | undefined =>
  (problem ?? NOT_READY) === NOT_READY
    ? undefined
    : {
        why:
          `the member that holds dataDir ${problem}; ` +
          'if it runs in another container or on another machine, give each instance a dataDir of its own',
      }

export class WaitReport {
  readonly #log: Log
  readonly #startedMs: number
  #dueMs: number
  #last = ''
  #lastMs = 0

  constructor(log: Log, nowMs: number) {
    this.#log = log
    this.#startedMs = nowMs
    this.#dueMs = nowMs + PATIENCE_MS
  }

  isDue(nowMs: number): boolean {
    return nowMs >= this.#dueMs
  }

  /**
   * Logs why the start is waiting: when the reason changes, and every `REPEAT_MS`. `problems` has one entry for each of
   * `peers`. If they all respond, the reason is `waitsFor`, which the local member has reported.
   */
  tell(
    peers: readonly Address[],
    problems: readonly ReadinessProblem[],
    waitsFor: Wait | undefined,
    nowMs: number,
  ): void {
    this.#dueMs = nowMs + PATIENCE_MS
    const missing = peers.flatMap(({ name }, i) =>
      (problems[i] ?? NOT_READY) === NOT_READY ? [] : `${name} ${problems[i]}`,
    )
    const blocked = waitsFor?.code === 'absent-members' ? [waitsFor.why, REMOVE_FIRST] : []
    const reason =
      [...missing, ...blocked].join('; ') || (waitsFor?.why ?? 'the members are starting, or have no quorum')
    if (reason === this.#last && nowMs - this.#lastMs < REPEAT_MS) return
    this.#last = reason
    this.#lastMs = nowMs
    // Do not warn at first if all peers respond: a new member needs some seconds to join and to catch up.
    const isUsual = missing.length === 0 && nowMs - this.#startedMs < REPEAT_MS
    this.#log({ level: isUsual ? 'info' : 'warn', message: 'waiting for the cluster', fields: { reason } })
  }
}
