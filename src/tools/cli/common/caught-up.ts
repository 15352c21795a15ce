// Follows the members of a cluster until each has caught up, or has had its time for that.

import { setTimeout as delay } from 'node:timers/promises'
import { CATCH_UP_MS, type Progress, lackOf, lackText, markOf, stallIn } from '../../../api/progress/index.js'
import { plainText } from './format.js'

/** Pauses double from here, since each request may cost a login. */
const FIRST_PAUSE_MS = 50

/** Fields of a `StatusResponse`. */
interface Status {
  readonly leader: bigint
  readonly raftTerm: number
  readonly raftIndex: number
  readonly raftAppliedIndex: number
  readonly errors: readonly string[]
}

export interface FollowedMember {
  readonly id: bigint
  /** Status that the member has just given. */
  readonly status: Status | undefined
  /** Whether another member reaches it. Nobody waits for a member without this and without a status. */
  readonly isLinked: boolean
  readonly askStatus: () => Promise<Status | undefined>
  /** Requests the match indexes of all members, by ID. Only a leader that runs quorate has any. */
  readonly askMatched: () => Promise<ReadonlyMap<bigint, number>>
}

export interface Standing {
  /** Undefined when neither the member nor its leader tells. */
  readonly hasCaughtUp: boolean | undefined
  /** Reason why it has not; otherwise empty. */
  readonly problem: string
}

const REAL_TIME = { nowMs: () => performance.now(), pause: (ms: number): Promise<void> => delay(ms) }

/** Returns the standing of each member. Returns early once `isEnough`, with those still awaited as not caught up. */
export async function standingsOf(
  members: readonly FollowedMember[],
  isEnough: (standings: readonly Standing[]) => boolean = () => false,
  { nowMs, pause } = REAL_TIME,
): Promise<Standing[]> {
  const statuses = members.map(({ status }) => status)
  let readings = await readingsOf(members, statuses)
  const mark = markOf(readings)
  const endMs = nowMs() + CATCH_UP_MS
  let standings: Standing[] = []
  for (let pauseMs = FIRST_PAUSE_MS, isLast = false; ; pauseMs *= 2) {
    const stalls = statuses.map((status) => stallIn(status?.errors ?? []))
    standings = members.map(({ isLinked }, i): Standing => {
      if (stalls[i] !== undefined) return { hasCaughtUp: false, problem: plainText(stalls[i]) }
      if (standings[i]?.hasCaughtUp === true) return standings[i]
      const lack = isLinked || statuses[i] !== undefined ? lackOf(readings[i]!, mark, readings) : undefined
      // A lost response does not excuse a member that has been seen to lag.
      if (lack === undefined) return standings[i] ?? { hasCaughtUp: undefined, problem: '' }
      return { hasCaughtUp: lack === 0, problem: lack === 0 ? '' : lackText(lack) }
    })
    const awaited = [...members.keys()].filter((i) => standings[i]!.hasCaughtUp === false && stalls[i] === undefined)
    if (isLast || awaited.length === 0 || isEnough(standings)) return standings
    // Only a request that is sent after the time can condemn a member, however slow the responses are.
    const leftMs = Math.max(0, endMs - nowMs())
    isLast = leftMs <= pauseMs
    await pause(Math.min(pauseMs, leftMs))
    const asked = awaited.filter((i) => statuses[i] !== undefined)
    await Promise.all(asked.map(async (i) => (statuses[i] = (await members[i]!.askStatus()) ?? statuses[i])))
    readings = await readingsOf(members, statuses)
  }
}

async function readingsOf(
  members: readonly FollowedMember[],
  statuses: readonly (Status | undefined)[],
): Promise<Progress[]> {
  const led = statuses.flatMap((status) => (status === undefined || status.leader === 0n ? [] : [status]))
  const [newest] = led.sort((a, b) => b.raftTerm - a.raftTerm)
  const matched = members.length > 1 ? await members.find(({ id }) => id === newest?.leader)?.askMatched() : undefined
  return statuses.map((status, i) => ({
    // etcd 3.3 does not report its applied index.
    status: status && { committed: status.raftIndex, applied: status.raftAppliedIndex || status.raftIndex },
    matched: matched?.get(members[i]!.id),
  }))
}
