// The view of the keys: a list or the results of a search, and beside it the details of one key.

import { element, inputById, elementById, setText } from './dom.js'
import type { GatewayClient } from './gateway.js'
import { readKeyDetails } from './key-details.js'
import { type KeyPage, readKeyPage } from './key-list.js'
import { type PageAddress, toUrlFragment, parseAddress } from './location.js'
import { Pane } from './pane.js'

/** Returns the part of an address that selects the list. */
const listOf = ({ prefix, search, deleted, from }: PageAddress): Partial<PageAddress> => ({
  prefix,
  search,
  deleted,
  from,
})

export class KeysView {
  readonly #gateway: GatewayClient
  #at = parseAddress('')
  /** Start keys of the previous pages, for the Previous button: the member can list keys only forwards. */
  #earlier: string[] = []
  #next = ''
  /** ID of the element in the details that had the focus before they were read again. */
  #focused = ''
  readonly #list = new Pane<KeyPage>((page, note) => {
    const { from, search } = this.#at
    this.#next = page?.next ?? ''
    elementById('key-rows').replaceChildren(...(page?.rows ?? []))
    elementById('key-table').hidden = !page?.rows.length
    setText(elementById('key-note'), page?.note ?? note)
    setText(elementById('keys-previous'), this.#earlier.length === 0 ? 'First page' : 'Previous')
    setText(elementById('keys-next'), search === '' ? 'Next' : 'Search further')
    elementById('keys-previous').hidden = from === ''
    elementById('keys-next').hidden = this.#next === ''
    this.#markKey()
  })
  readonly #details = new Pane<HTMLElement[]>((parts, note) => {
    const details = elementById('key-details')
    if (details.contains(document.activeElement)) this.#focused = document.activeElement?.id ?? ''
    details.replaceChildren(...(parts ?? [element('p', 'note', note)]))
    details.hidden = parts === undefined && note === ''
    if (parts === undefined) return
    details.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest' })
    details.firstElementChild?.scrollIntoView({ block: 'nearest' })
    if (this.#focused !== '' && document.activeElement === document.body)
      document.getElementById(this.#focused)?.focus()
    this.#focused = ''
  })

  constructor(gateway: GatewayClient) {
    this.#gateway = gateway
    const go = (change: Partial<PageAddress>): void => void (location.hash = toUrlFragment({ ...this.#at, ...change }))
    elementById('keys-deleted').addEventListener('change', () =>
      go({ deleted: inputById('keys-deleted').checked, from: '' }),
    )
    elementById('keys-previous').addEventListener('click', () => go({ from: this.#earlier.at(-1) ?? '' }))
    elementById('keys-next').addEventListener('click', () => go({ from: this.#next }))
  }

  /**
   * Shows the address `at`. `shown` is the previous address; the key list is not reloaded if both select the same one.
   */
  open(at: PageAddress, shown: PageAddress | undefined): void {
    this.#at = at
    inputById('keys-deleted').checked = at.deleted
    if (shown === undefined || toUrlFragment(listOf(shown)) !== toUrlFragment(listOf(at))) {
      const isNext = shown !== undefined && at.from !== '' && at.from === this.#next
      const kept = Math.max(0, this.#earlier.indexOf(at.from))
      this.#earlier = isNext ? [...this.#earlier, shown.from] : this.#earlier.slice(0, kept)
      this.#list.load((signal) => readKeyPage(this.#gateway, at, signal), at.search === '' ? undefined : 'Searching…')
    }
    if (at.key === '') this.#details.clear()
    else this.#details.load(() => readKeyDetails(this.#gateway, at))
    this.#markKey()
  }

  clear(): void {
    this.#list.clear()
    this.#details.clear()
  }

  #markKey(): void {
    const fragment = toUrlFragment({ ...listOf(this.#at), key: this.#at.key })
    for (const link of elementById('key-rows').querySelectorAll('a'))
      link.ariaCurrent = this.#at.key !== '' && link.getAttribute('href') === fragment ? 'true' : null
  }
}
