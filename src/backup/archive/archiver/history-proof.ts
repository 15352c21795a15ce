// Keeps the archiver away from other clusters. A client URL that a member advertises, such as localhost:2379, may lead
// to another server from the archiver's machine, and clusters with equal flags have equal IDs. So a connection to such
// a URL must first repeat the archive's newest revision, event by event. An empty or compacted history proves nothing.

import type { Endpoint } from '../../../client/index.js'
import type { Clock, Timer } from '../../../env/index.js'
import { RevisionJoiner } from '../revisions.js'
import { type ArchivePosition, readHead, SILENT_MAX_MS, watchAll } from './session.js'

/** A learned address has not shown the history of the archive. */
export class Unproven extends Error {
  override readonly name = 'Unproven'
}

export class HistoryProof {
  readonly #clock: Clock
  readonly #signal: AbortSignal
  #proven = new WeakSet<object>()

  constructor(clock: Clock, signal: AbortSignal) {
    this.#clock = clock
    this.#signal = signal
  }

  /** Makes all connections prove themselves again, as the archive now has another history. */
  restart(): void {
    this.#proven = new WeakSet()
  }

  /**
   * Returns the member if the user gave its address. Otherwise the result makes calls on one proven connection only.
   * @throws Unproven, or the error of a call
   */
  async admit(member: Endpoint, position: ArchivePosition | undefined): Promise<Endpoint> {
    if (member.isGiven) return member
    const [proven, connection] = [this.#proven, member.connection()]
    const pinned = pinnedTo(connection, member)
    const doubt = proven.has(connection) ? undefined : await this.#findDoubt(pinned, position)
    if (doubt !== undefined) {
      throw new Unproven(
        `${member.url}, which the cluster advertises, may lead to another cluster: ${doubt}; ` +
          'if no address of --endpoints will return, set that flag to the current members',
      )
    }
    proven.add(connection)
    return pinned
  }

  /** Returns undefined if the member has the archive's newest revision, and otherwise what it has instead. */
  async #findDoubt(member: Endpoint, position: ArchivePosition | undefined): Promise<string | undefined> {
    if (position?.revisions.digest === undefined) return 'the archive has no change to compare yet'
    const { complete, digest } = position.revisions
    const { cluster, revision } = await readHead(member, this.#signal)
    if (cluster !== position.cluster) return `its cluster ID is ${cluster}, the archive's is ${position.cluster}`
    if (revision < complete) return `it is at revision ${revision}, behind the archive's ${complete}`
    const shown = await this.#digestAt(member, complete)
    if (shown === undefined) return `it has compacted revision ${complete}, or does not send it`
    return shown === digest ? undefined : `its revision ${complete} is not that of the archive`
  }

  /** Returns the checksum of the events of a revision; undefined if the member sends none. */
  async #digestAt(member: Endpoint, revision: number): Promise<number | undefined> {
    const ended = new AbortController()
    const end = (): void => ended.abort()
    let silence: Timer | undefined
    const onBytes = (): void => {
      silence?.cancel()
      silence = this.#clock.after(SILENT_MAX_MS, end)
    }
    onBytes()
    this.#signal.addEventListener('abort', end)
    const revisions = new RevisionJoiner(revision - 1)
    let digest: number | undefined
    try {
      for await (const { response } of watchAll(member, revision, ended.signal, onBytes)) {
        const joined = revisions.take(response.events, response.fragment, () => (digest ??= revisions.digest))
        if (digest !== undefined || joined !== 'ok' || response.canceled) break
      }
    } catch (error) {
      if (!ended.signal.aborted) throw error
    } finally {
      silence?.cancel()
      this.#signal.removeEventListener('abort', end)
    }
    return digest
  }
}

/** Refuses the responses of calls that may have used a later connection, since gRPC reconnects without notice. */
const pinnedTo = (connection: object, member: Endpoint): Endpoint => {
  const checked = <Res>(response: Res): Res => {
    if (member.connection() !== connection) throw new Error(`the connection to ${member.url} was replaced`)
    return response
  }
  return {
    ...member,
    unary: async (...call) => checked(await member.unary(...call)),
    async *stream(...call) {
      // A stream stays on the connection of its first response.
      let responses = 0
      for await (const response of member.stream(...call)) yield responses++ === 0 ? checked(response) : response
    },
  }
}
