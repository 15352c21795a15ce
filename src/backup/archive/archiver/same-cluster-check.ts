// Keeps the archiver away from other clusters. A client URL that a member advertises, such as localhost:2379, may lead
// to another server from the archiver's machine, and clusters with equal flags have equal IDs. So a connection to such
// a URL must first repeat the archive's newest revision, event by event. An empty or compacted history proves nothing.

import type { Endpoint } from '../../../client/index.ts'
import type { Clock, Timer } from '../../../env/index.ts'
import { RevisionJoiner } from '../revisions.ts'
import { type ArchivePosition, readClusterRevision, WATCH_SILENCE_MAX_MS, watchAll } from './session.ts'

/** The server at an advertised URL could not prove that it belongs to the archived cluster. */
export class Unproven extends Error {
  override readonly name = 'Unproven'
}

export class SameClusterCheck {
  readonly #clock: Clock
  readonly #signal: AbortSignal
  #proven = new WeakSet<object>()

  constructor(clock: Clock, signal: AbortSignal) {
    this.#clock = clock
    this.#signal = signal
  }

  /** Forgets which connections were verified. Call it when a new timeline begins, which may be of another cluster. */
  restart(): void {
    this.#proven = new WeakSet()
  }

  /**
   * Returns an endpoint that is safe to archive from. An address from `--endpoints` is trusted as it is. For any other,
   * the current connection is verified, and the returned endpoint accepts responses from that connection only.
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

  /** Returns why the member may be of another cluster; undefined if it has the archive's newest revision. */
  async #findDoubt(member: Endpoint, position: ArchivePosition | undefined): Promise<string | undefined> {
    if (position?.revisions.digest === undefined) return 'the archive has no change to compare yet'
    const { complete, digest } = position.revisions
    const { cluster, revision } = await readClusterRevision(member, this.#signal)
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
      silence = this.#clock.after(WATCH_SILENCE_MAX_MS, end)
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

/**
 * Wraps `member` so that its calls fail once `connection` was replaced. gRPC reconnects without notice, and the new
 * connection may lead to a server that was never verified.
 */
const pinnedTo = (connection: object, member: Endpoint): Endpoint => {
  const checked = <Res>(response: Res): Res => {
    if (member.connection() !== connection) throw new Error(`the connection to ${member.url} was replaced`)
    return response
  }
  return {
    ...member,
    unary: async (...call) => checked(await member.unary(...call)),
    async *stream(...call) {
      // A stream never changes its connection, so only its first response needs the check.
      let responses = 0
      for await (const response of member.stream(...call)) yield responses++ === 0 ? checked(response) : response
    },
  }
}
