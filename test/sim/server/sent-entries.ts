// Rule `wrong entry`: an entry that a leader sends after it has applied it, from its disk or its memory, is the committed
// one. The record belongs to the disks, since a forced or restored cluster gives old indexes to new entries.

import { crc32 } from '@node-rs/crc32'
import type { MemberParts } from '#src/member/index.ts'
import { raftpb } from '#src/proto/index.ts'
import type { Machine } from './machine.ts'
import type { World } from './world.ts'

const checksumOf = ({ term, type, data }: raftpb.Entry): number => crc32(data, 4 * term + type)

/** Returns the parts of a member that is checked. */
export function checkSentEntries(world: World, { name, disks }: Machine, parts: MemberParts): MemberParts {
  const { network, openedLog, observers = [] } = parts
  let appliedIndex = parts.applied.index
  const onBatch = (entries: readonly raftpb.Entry[]): void => {
    for (const entry of entries) disks.applied.set((appliedIndex = entry.index), checksumOf(entry))
  }
  const isWrong = (entry: raftpb.Entry): boolean =>
    entry.index <= appliedIndex &&
    disks.applied.has(entry.index) &&
    disks.applied.get(entry.index) !== checksumOf(entry)

  const send = network.send.bind(network)
  network.send = (messages) => {
    for (const { type, entries } of messages) {
      const wrong = type === raftpb.MessageType.MsgApp ? entries.find(isWrong) : undefined
      if (wrong !== undefined)
        world.violate('wrong entry', `${name} sends another entry ${wrong.index} than it applied`)
    }
    send(messages)
  }
  const read = openedLog.log.read.bind(openedLog.log)
  openedLog.log.read = (index) => {
    world.count('entries from the disk')
    return read(index)
  }
  return { ...parts, observers: [...observers, { onBatch, onResult: () => undefined }] }
}
