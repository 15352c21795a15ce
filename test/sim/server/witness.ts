// Follows the members of a run with a witness: counts the rare steps of the protocol, and checks two rules that show a
// fault before a client could.
//
//   two claims     no two members serve alone at once
//   stale ticket   a member that has applied a third voter has no ticket from before that on its disk

import { RawNode } from '#src/core/raft/index.ts'
import { WitnessRequests } from '#src/member/witness/requests.ts'
import { decodeTicket } from '#src/member/witness/ticket.ts'
import { TICKET_FILE } from '#src/storage/index.ts'
import { DATA_DIR } from './disks.ts'
import type { Machine } from './machine.ts'
import { patch } from './patch.ts'
import type { World } from './world.ts'

const TICKET_PATH = `${DATA_DIR}/member/snap/${TICKET_FILE}`

/** Paths that the fixed seeds of pairs.test.ts must reach. */
export const WITNESS_PATHS: Readonly<Record<string, RegExp>> = {
  'claim by a leader': /^claim by a leader/,
  'claim by a candidate': /^claim by a candidate/,
  released: /^log: released the witness/,
  'protection kept': /^protection kept/,
  'swap of unknown outcome': /^swap of unknown outcome/,
  'swap after its timeout': /^swap after its timeout/,
  'ticket erased': /^ticket erased/,
  'resigned for a stalled log': /^log: resigned, because the log has stalled/,
  'replaced beside a lone voter': /^replaced beside a lone voter/,
  'stale voter forced': /^runbook: force the waiting voter/,
  'partner returns after forcing': /^partner returns after forcing/,
  'refused: forcing without the witness': /^exit: .*the witness cannot be taken/,
}

/** Counts and checks the steps of all members, until the returned function is called. */
export function followClaims(world: World): () => void {
  const restores = [
    patch(
      RawNode.prototype,
      'onWitnessResponse',
      (original) =>
        function (this: RawNode, request, response) {
          const { role, isAlone } = this
          original.call(this, request, response)
          if (request.kind !== 'swap') return
          if (response !== 'done') world.count('swap of unknown outcome')
          if (isAlone || !this.isAlone) return
          world.count(`claim by a ${role}`)
          const alone = world.machines.filter(({ witness }) => witness?.state === 'alone')
          if (alone.length > 1)
            world.violate('two claims', `${alone.map(({ name }) => name).join(' and ')} serve alone`)
        },
    ),
    patch(
      WitnessRequests.prototype,
      'eraseTicket',
      (original) =>
        function (this: WitnessRequests) {
          world.count('ticket erased')
          return original.call(this)
        },
    ),
  ]
  return () => restores.forEach((restore) => restore())
}

export async function checkTickets(world: World): Promise<never> {
  for (;;) {
    await world.timeline.sleep(100)
    for (const machine of world.machines)
      if (await hasStaleTicket(machine)) world.violate('stale ticket', `${machine.name} keeps it among three voters`)
  }
}

async function hasStaleTicket({ isServing, member, disks }: Machine): Promise<boolean> {
  if (!isServing) return false
  const { index } = member!.applied
  if (member!.state.membership.members().filter(({ isLearner }) => !isLearner).length < 3) return false
  const bytes = await disks.data.readFile(TICKET_PATH).catch(() => undefined)
  const ticket = bytes && decodeTicket(member!.id, bytes)
  return ticket !== undefined && ticket.index <= index
}
