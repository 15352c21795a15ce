// The lists of what members wait for and of their automatic actions, newest first.

import { DomRows, element, elementById, setText } from './dom.ts'
import type { HistoryStep, HistoryWait } from './journal.ts'
import type { PageModel } from './page-model.ts'
import { durationText, timeText } from './words.ts'

const STEPS_SHOWN = 10

export class EventHistoryView {
  #atMs = 0
  readonly #waits = new DomRows<HistoryWait>(elementById('waits'), () => {
    const [title, why] = [element('strong'), element('span')]
    const show = ({ member, task, sinceMs, why: reason }: HistoryWait): void => {
      setText(title, `${member} waits to ${task}, for ${durationText(this.#atMs - sinceMs)}:`)
      setText(why, reason)
    }
    return { root: element('li', '', title, ' ', why), show }
  })
  readonly #steps = new DomRows<HistoryStep>(elementById('steps'), () => {
    const [time, text, details] = [element('span', 'note'), element('span'), element('small')]
    const folded = element('details', '', element('summary', '', time, ' ', text), details)
    const show = (step: HistoryStep): void => {
      setText(time, timeText(step.atMs, this.#atMs))
      setText(text, `${step.member}: ${step.text}`)
      setText(details, step.details || 'No details.')
    }
    return { root: element('li', '', folded), show }
  })

  show({ eventHistories, atMs }: PageModel): void {
    this.#atMs = atMs
    const waits = eventHistories.flatMap((eventHistory) => eventHistory.waits)
    const steps = eventHistories.flatMap((eventHistory) => eventHistory.steps).sort((a, b) => b.atMs - a.atMs)
    this.#waits.show(waits, ({ member, task }) => `${member} ${task}`)
    const seen = new Map<string, number>()
    const keys = new Map(
      steps.slice(0, STEPS_SHOWN).map((step) => {
        const key = `${step.atMs} ${step.member} ${step.text}`
        seen.set(key, (seen.get(key) ?? 0) + 1)
        return [step, `${key} ${seen.get(key)}`]
      }),
    )
    this.#steps.show([...keys.keys()], (step) => keys.get(step) ?? '')
    elementById('journal').hidden = waits.length + steps.length === 0
  }
}
