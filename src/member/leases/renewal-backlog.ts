// Memory of the renewals that clients have sent, and that have no response yet.

/** Estimated memory of one renewal, with its wait for the leader or the quorum. */
const RENEWAL_BYTES = 384

export class RenewalBacklog {
  /** Counted up and down by the streams. */
  count = 0
  readonly #bytesMax: number

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.count * RENEWAL_BYTES
  }

  /** Whether each stream may have only one renewal under way, as in etcd. */
  get isCrowded(): boolean {
    return 2 * this.bytes >= this.#bytesMax
  }

  /** Whether renewals are refused: a transport without flow control can send more than it may. */
  get isFull(): boolean {
    return this.bytes >= this.#bytesMax
  }
}
