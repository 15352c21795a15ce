// The table of members.

import { type Row, Rows, element, part, setText } from './dom.js'
import type { MemberView } from './members.js'
import type { Picture } from './picture.js'
import { behindOf, isDown, leaderOf, nameOf } from './problems.js'
import { NOTHING, bytesText, countText } from './words.js'

interface Shown {
  readonly member: MemberView
  readonly picture: Picture
}

export class MembersView {
  readonly #rows = new Rows<Shown>(part('members'), makeRow)

  show(picture: Picture): void {
    this.#rows.show(
      picture.members.map((member) => ({ member, picture })),
      ({ member }) => member.id,
    )
    const statuses = picture.members.flatMap(({ status }) => status ?? [])
    const term = Math.max(0, ...statuses.map((status) => status.term))
    const committed = Math.max(0, ...statuses.map((status) => status.committed))
    const terms = term === 0 ? '' : `Raft term ${countText(term)}, `
    const held = picture.eventHistories.find(({ heldVersion }) => heldVersion !== '')?.heldVersion
    const version = held === undefined ? '' : `; the cluster version is held at ${held}`
    setText(
      part('raft'),
      statuses.length === 0
        ? ''
        : `${terms}${term === 0 ? 'C' : 'c'}ommitted up to index ${countText(committed)}${version}`,
    )
  }
}

function makeRow(): Row<Shown> {
  const [name, note, state, index, behind] = [
    element('b'),
    element('small'),
    element('span', 'state'),
    element('span'),
    element('small'),
  ]
  const [store, version] = [element('td', 'wide number'), element('td', 'wide')]
  const head = element('th', '', name, note)
  head.setAttribute('scope', 'row')
  const root = element('tr', '', head, element('td', '', state), element('td', 'number', index, behind), store, version)
  const show = ({ member, picture }: Shown): void => {
    const { status } = member
    const missing = behindOf(member, picture)
    setText(name, nameOf(member))
    note.className = member.isSelf ? '' : 'wide'
    setText(note, member.isSelf ? 'serves this page' : member.name === '' ? '' : member.id)
    const [kind, text] = stateOf(member, picture)
    state.dataset['kind'] = kind
    setText(state, text)
    const reached = status?.applied ?? member.matched
    setText(index, reached === undefined ? 'not known' : countText(reached))
    setText(behind, missing === undefined ? '' : missing === 0 ? 'up to date' : `${countText(missing)} behind`)
    setText(store, status === undefined ? NOTHING : bytesText(status.storeBytes))
    const program = member.isEtcd ? 'etcd ' : ''
    setText(version, status === undefined ? NOTHING : program + status.version)
  }
  return { root, show }
}

function stateOf(member: MemberView, picture: Picture): readonly [kind: string, text: string] {
  if (isDown(member)) return ['down', 'Not connected']
  if (member.status === undefined && member.isLinked === undefined) return ['unknown', 'No answer']
  if (member.id === leaderOf(picture)) return ['leader', 'Leader']
  const role = member.isLearner ? 'Learner' : 'Follower'
  return ['follower', role]
}
