// The summary at the top of the page: whether the cluster is healthy, and otherwise what to do.

import { Rows, element, part, setText } from './dom.js'
import { type Problem, isDown, leaderOf, nameOf, problemsOf } from './problems.js'
import type { Picture } from './picture.js'
import { clockText } from './words.js'

/** Shorter states are not announced to screen readers. */
const ANNOUNCED_AFTER_MS = 3000
/** The announcement is removed afterwards: the list of the page has the same text. */
const FORGOTTEN_AFTER_MS = 15_000

export class VerdictView {
  readonly #problems = new Rows<Problem>(part('problems'), () => {
    const [title, advice, link] = [element('strong'), element('span'), document.createElement('a')]
    link.textContent = 'Manual'
    const root = element('li', '', title, ' ', advice, ' ', link)
    const show = (problem: Problem): void => {
      root.className = problem.isCritical ? 'critical' : 'warning'
      setText(title, `${problem.title}.`)
      setText(advice, problem.advice)
      link.href = `ui/manual/${problem.manual}`
    }
    return { root, show }
  })
  #announced = ''
  #wanted = ''
  #wantedSinceMs = 0

  show(picture: Picture): void {
    const problems = problemsOf(picture)
    const [worst] = problems
    const level = worst === undefined ? 'well' : worst.isCritical ? 'critical' : 'warning'
    const title = worst === undefined ? 'All is well' : worst.isCritical ? 'Act now' : 'Needs attention'
    part('verdict').dataset['level'] = level
    document.documentElement.dataset['contact'] = picture.lost === undefined ? 'live' : 'lost'
    setText(part('verdict-title'), title)
    setText(part('summary'), summaryOf(picture))
    this.#problems.show(problems, (problem) => problem.title)
    part('problems').hidden = problems.length === 0
    const self = picture.members.find(({ isSelf }) => isSelf)
    document.title = `${worst?.title ?? title} · ${self === undefined ? 'etcd' : nameOf(self)}`
    const { lost, heardMs } = picture
    setText(part('contact'), lost === undefined ? `Live, ${clockText(heardMs)}` : `Figures of ${clockText(heardMs)}`)
    this.#announce([title, ...problems.map((problem) => problem.title)].join('. '), picture.atMs)
  }

  #announce(text: string, atMs: number): void {
    if (text !== this.#wanted) [this.#wanted, this.#wantedSinceMs] = [text, atMs]
    if (atMs - this.#wantedSinceMs > FORGOTTEN_AFTER_MS) setText(part('announcement'), '')
    if (text === this.#announced || atMs - this.#wantedSinceMs < ANNOUNCED_AFTER_MS) return
    // The first state is read with the page.
    if (this.#announced !== '') setText(part('announcement'), text)
    this.#announced = text
  }
}

function summaryOf(picture: Picture): string {
  const { members } = picture
  if (members.length === 0) return 'Nothing is known of the cluster yet.'
  const present = members.filter((member) => member.status !== undefined || member.isLinked === true).length
  const count = members.some(isDown) || present < members.length ? `${present} of ${members.length}` : `${present}`
  const leader = leaderOf(picture)
  const leading = members.find(({ id }) => id === leader)
  const led = leading === undefined ? '' : ` ${nameOf(leading)} leads.`
  return `${count} member${members.length === 1 ? '' : 's'} at work.${led}${heldText(picture)}`
}

/** The cluster waits for an operator to raise its version. */
function heldText({ metrics }: Picture): string {
  if (metrics?.total('quorate_cluster_version_held') !== 1) return ''
  const version = metrics.samples('etcd_cluster_version').find(({ value }) => value === 1)?.labels['cluster_version']
  return ` The cluster keeps version ${version ?? ''}, so that etcd members can come back. To end that, run: etcdctl downgrade cancel`
}
