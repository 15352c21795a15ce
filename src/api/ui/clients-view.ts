// The table of the busiest clients.

import type { ClientLoad } from './clients.js'
import { DomRows, element, elementById, setText } from './dom.js'
import { shortKeyText } from './key-text.js'
import { toUrlFragment } from './location.js'
import type { PageModel } from './page-model.js'
import { bytesText, shortNumberText } from './words.js'

const CLIENTS_SHOWN = 8

export class ClientsView {
  readonly #rows = new DomRows<ClientLoad>(elementById('client-rows'), () => {
    const [name, prefix] = [element('span'), element('a', 'key')]
    const [calls, failed, bytes] = [element('td', 'number'), element('td', 'wide number'), element('td', 'number')]
    const title = element('th', '', name, element('small', '', prefix))
    title.setAttribute('scope', 'row')
    const show = (load: ClientLoad): void => {
      setText(name, load.name)
      setText(prefix, shortKeyText(load.prefix))
      prefix.hidden = load.prefix === ''
      prefix.setAttribute('href', toUrlFragment({ prefix: load.prefix }))
      setText(calls, shortNumberText(load.callsPerSecond))
      setText(failed, shortNumberText(load.failedPerSecond))
      setText(bytes, bytesText(Math.round(load.bytesPerSecond)))
    }
    return { root: element('tr', '', title, calls, failed, bytes), show }
  })

  show({ loads, members }: PageModel): void {
    elementById('clients').hidden = loads === undefined
    this.#rows.show(loads?.clients.slice(0, CLIENTS_SHOWN) ?? [], ({ name }) => name)
    const missing = members.length - (loads?.members ?? 0)
    const note = missing > 0 ? ` ${missing} of ${members.length} members are not included.` : ''
    setText(elementById('clients-note'), `Per second, each with its busiest prefix.${note} More: quorate top`)
  }
}
