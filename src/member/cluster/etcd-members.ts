// etcd members in this cluster. While there are any, features that need every member to run quorate are disabled:
// rebuilding members, and comparing the hashes of compactions unless the operator asks for it. This file also
// warns about releases of etcd that apply other entries than we do (proto/requests/older-etcd.ts).

import type { Membership } from '../../core/apply/index.ts'
import type { AuthStore } from '../../core/auth/index.ts'
import { type MemberId, hexId } from '../../base/index.ts'
import type { Logger, PeerNetwork } from '../../env/index.ts'
import { quoratepeer, releaseWithTxnChecks } from '../../proto/index.ts'

export interface EtcdMembersOptions {
  readonly membership: Pick<Membership, 'members'>
  readonly authStore: Pick<AuthStore, 'enabled'>
  readonly network: Pick<PeerNetwork<never>, 'isEtcd' | 'query'>
  readonly requestTimeoutMs: number
  readonly logger: Logger
}

const OFF =
  'etcd members take part in this cluster: members are not rebuilt by themselves, ' +
  'and hashes of compactions are compared only with --feature-gates=CompactHashCheck=true'
const ON = 'no etcd member is left: members are rebuilt and hashes of compactions compared again'

export class EtcdMembers {
  readonly #options: EtcdMembersOptions
  #isOff = false
  /** Last version that each etcd member has reported. It is kept while the member is down. */
  #versions = new Map<MemberId, string>()
  #isAsking = false
  #logged: string | undefined

  constructor(options: EtcdMembersOptions) {
    this.#options = options
  }

  ids(): readonly MemberId[] {
    const { membership, network } = this.#options
    return membership.members().flatMap(({ id }) => (network.isEtcd(id) ? [id] : []))
  }

  get any(): boolean {
    return this.ids().length > 0
  }

  /** Describes the etcd members whose data can diverge from ours, with the remedy; undefined if there are none. */
  get warning(): string | undefined {
    const { authStore, membership, network } = this.#options
    if (!authStore.enabled) return undefined
    const older = membership.members().flatMap(({ id, name }) => {
      const version = this.#versions.get(id) ?? ''
      const release = network.isEtcd(id) ? releaseWithTxnChecks(version) : undefined
      return release === undefined ? [] : { text: `${name || hexId(id)} (${version})`, release }
    })
    if (older.length === 0) return undefined
    return (
      `etcd on ${older.map(({ text }) => text).join(', ')} applies transactions that quorate refuses, so members can ` +
      `hold different data; compare their hashes, and upgrade etcd to ${older[0]!.release} or finish the migration`
    )
  }

  /** Logs the first etcd member's arrival, the last one's departure, and a new `warning`. Called every few seconds. */
  check(): void {
    const ids = this.ids()
    if (!this.#isAsking) void this.#checkVersions(ids)
    const isOff = ids.length > 0
    if (isOff === this.#isOff) return
    this.#isOff = isOff
    this.#options.logger.info(isOff ? OFF : ON, { 'etcd-member-ids': ids.map(hexId) })
  }

  async #checkVersions(ids: readonly MemberId[]): Promise<void> {
    const { authStore, logger } = this.#options
    if (ids.length > 0 && authStore.enabled) {
      this.#isAsking = true
      this.#versions = new Map(await Promise.all(ids.map(async (id) => [id, await this.#versionOf(id)] as const)))
      this.#isAsking = false
    }
    const { warning } = this
    if (warning !== undefined && warning !== this.#logged) logger.warn(warning)
    this.#logged = warning
  }

  async #versionOf(id: MemberId): Promise<string> {
    const { network, requestTimeoutMs } = this.#options
    const { version } = quoratepeer.QueryService.methods
    try {
      return (await network.query(id, version, new quoratepeer.VersionRequest(), requestTimeoutMs)).server
    } catch {
      // The link to the member logs its failures.
      return this.#versions.get(id) ?? ''
    }
  }
}
