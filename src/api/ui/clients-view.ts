// The tables of the busiest clients and keys.

import type { Load } from './clients.ts'
import { type DomRow, DomRows, element, elementById, setText } from './dom.ts'
import { shortKeyText } from './key-text.ts'
import { toUrlFragment } from './location.ts'
import type { PageModel } from './page-model.ts'
import { bytesText, shortNumberText } from './words.ts'

const [CLIENTS_SHOWN, KEYS_SHOWN] = [8, 5]
/** A member reports only this much of a key. That start finds a longer key as a prefix, but is not its name. */
const KEY_BYTES_REPORTED = 256

export class ClientsView {
  readonly #clients = new DomRows(elementById('client-rows'), () => makeRow('client'))
  readonly #keys = new DomRows(elementById('hot-key-rows'), () => makeRow('key'))

  show({ loads, members }: PageModel): void {
    elementById('clients').hidden = loads === undefined
    this.#clients.show(loads?.clients.slice(0, CLIENTS_SHOWN) ?? [], ({ name }) => name)
    this.#keys.show(loads?.keys.slice(0, KEYS_SHOWN) ?? [], ({ key }) => key)
    elementById('hot-keys').hidden = !loads?.keys.length
    const missing = members.length - (loads?.members ?? 0)
    const note = missing > 0 ? ` ${missing} of ${members.length} members are not included.` : ''
    setText(elementById('clients-note'), `Per second, each client with its busiest prefix.${note} More: quorate top`)
  }
}

function makeRow(kind: 'client' | 'key'): DomRow<Load> {
  const [name, link] = [element('span'), element('a', 'key')]
  const [calls, failed, bytes] = [element('td', 'number'), element('td', 'wide number'), element('td', 'number')]
  const title = element('th', '', name, kind === 'key' ? link : element('small', '', link))
  title.setAttribute('scope', 'row')
  const show = (load: Load): void => {
    setText(name, load.name)
    setText(link, shortKeyText(load.key))
    link.hidden = load.key === ''
    const isWholeKey = kind === 'key' && load.key.length < KEY_BYTES_REPORTED
    link.setAttribute('href', toUrlFragment({ prefix: load.key, key: isWholeKey ? load.key : '' }))
    setText(calls, shortNumberText(load.callsPerSecond))
    setText(failed, shortNumberText(load.failedPerSecond))
    setText(bytes, bytesText(Math.round(load.bytesPerSecond)))
  }
  return { root: element('tr', '', title, calls, failed, bytes), show }
}
