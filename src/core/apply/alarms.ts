// Active alarms: a small replicated set of (member, type), kept in the `alarm` bucket.

import { EMPTY_BYTES, type MemberId } from '../../base/index.ts'
import type { RowSink } from '../../env/index.ts'
import { etcdserverpb } from '../../proto/index.ts'

const { AlarmMember, AlarmMemberCodec, AlarmType } = etcdserverpb

export class AlarmSet {
  readonly #sink: RowSink
  /**
   * Active alarms by type, then by member. Every write checks for a type, and that must not cost a scan: clients can
   * raise alarms for any number of member IDs.
   */
  #active = new Map<number, Map<MemberId, etcdserverpb.AlarmMember>>()

  constructor(sink: RowSink) {
    this.#sink = sink
  }

  /** Loads a row of the `alarm` bucket: `key` is the encoded alarm; the value is empty. */
  load(key: Uint8Array): void {
    const alarm = AlarmMemberCodec.decode(key, 0, key.length)
    this.#add(alarm)
  }

  /** Reports whether `memberId`, or by default any member, has an alarm of the type. */
  has(type: number, memberId?: MemberId): boolean {
    const ofType = this.#active.get(type)
    return ofType !== undefined && (memberId === undefined || ofType.has(memberId))
  }

  /** Returns the alarms of the type; all when it is NONE. */
  list(type: number = AlarmType.NONE): etcdserverpb.AlarmMember[] {
    if (type !== AlarmType.NONE) return [...(this.#active.get(type)?.values() ?? [])]
    return [...this.#active.values()].flatMap((ofType) => [...ofType.values()])
  }

  /** Raises an alarm, or returns it when it is already active. Undefined for type NONE, which is not an alarm. */
  activate(memberId: MemberId, type: number): etcdserverpb.AlarmMember | undefined {
    if (type === AlarmType.NONE) return undefined
    const known = this.#active.get(type)?.get(memberId)
    if (known !== undefined) return known
    const alarm = new AlarmMember()
    alarm.memberId = memberId
    alarm.alarm = type
    this.#add(alarm)
    this.#sink.put('alarm', AlarmMemberCodec.encode(alarm), EMPTY_BYTES)
    return alarm
  }

  /** Removes only an exact match: member 0 is not a wildcard. Undefined when there was no such alarm. */
  deactivate(memberId: MemberId, type: number): etcdserverpb.AlarmMember | undefined {
    const ofType = this.#active.get(type)
    const alarm = ofType?.get(memberId)
    if (ofType === undefined || alarm === undefined) return undefined
    ofType.delete(memberId)
    if (ofType.size === 0) this.#active.delete(type)
    this.#sink.delete('alarm', AlarmMemberCodec.encode(alarm))
    return alarm
  }

  /** Takes over the alarms of `next`, which must not be used afterwards. */
  adopt(next: AlarmSet): void {
    this.#active = next.#active
  }

  #add(alarm: etcdserverpb.AlarmMember): void {
    this.#active.getOrInsert(alarm.alarm, new Map()).set(alarm.memberId, alarm)
  }
}
