// The view of the keys: a list or the results of a search, and beside it the details of one key.

import { element, inputById, elementById, setText } from './dom.ts'
import type { GatewayClient } from './gateway.ts'
import { readKeyDetails } from './key-details.ts'
import { type KeyPage, readKeyPage } from './key-list.ts'
import { type PageAddress, toUrlFragment, parseAddress } from './location.ts'
import { Pane, showReadTime } from './pane.ts'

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
  readonly #close = Object.assign(element('button', '', 'Close'), { ariaKeyShortcuts: 'Escape' })
  readonly #list = new Pane<KeyPage>('key-list', '#key-rows a', (page, note) => {
    showReadTime(page, note)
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
  readonly #details = new Pane<HTMLElement[]>('key-details', 'h3', (parts, note) => {
    const details = elementById('key-details')
    const [title = element('p', 'note', note), ...rest] = parts ?? []
    details.replaceChildren(element('div', 'title', title, this.#close), ...rest)
    details.hidden = parts === undefined && note === ''
    // In a narrow window the details are above the list, and would pull the view away from a new page.
    if (parts === undefined || elementById('key-list').contains(document.activeElement)) return
    details.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest' })
    title.scrollIntoView({ block: 'nearest' })
  })

  constructor(gateway: GatewayClient) {
    this.#gateway = gateway
    const go = (change: Partial<PageAddress>): void => void (location.hash = toUrlFragment({ ...this.#at, ...change }))
    elementById('keys-deleted').addEventListener('change', () =>
      go({ deleted: inputById('keys-deleted').checked, from: '' }),
    )
    elementById('keys-previous').addEventListener('click', () => go({ from: this.#earlier.at(-1) ?? '' }))
    elementById('keys-next').addEventListener('click', () => go({ from: this.#next }))
    const close = (): void => go({ key: '', revision: 0, against: 0 })
    this.#close.addEventListener('click', close)
    elementById('key-details').addEventListener('keydown', ({ key }) => key === 'Escape' && close())
  }

  /**
   * Shows the address `at`. `shown` is the previous address; the key list is not reloaded if both select the same one.
   */
  open(at: PageAddress, shown: PageAddress | undefined): void {
    const isSameList = toUrlFragment(listOf(this.#at)) === toUrlFragment(listOf(at))
    this.#at = at
    inputById('keys-deleted').checked = at.deleted
    if (!isSameList) {
      const isNext = shown !== undefined && at.from !== '' && at.from === this.#next
      const kept = Math.max(0, this.#earlier.indexOf(at.from))
      this.#earlier = isNext ? [...this.#earlier, shown.from] : this.#earlier.slice(0, kept)
    }
    // A key that has no row may be newer than the list.
    const isUnlisted = at.key !== '' && at.key !== shown?.key && this.#openRow() === undefined
    if (shown === undefined || !isSameList || isUnlisted)
      this.#list.load((signal) => readKeyPage(this.#gateway, at, signal), at.search === '' ? undefined : 'Searching…')
    if (at.key === '') {
      this.#details.clear()
      // The row of the key that was open is still marked.
      elementById('key-rows').querySelector<HTMLElement>('[aria-current]')?.focus()
    } else {
      this.#details.load(() => readKeyDetails(this.#gateway, at))
      if (shown !== undefined && shown.key !== at.key) this.#details.focus()
    }
    this.#markKey()
  }

  focus(): void {
    if (this.#at.key === '') this.#list.focus()
    else this.#details.focus()
  }

  clear(): void {
    this.#list.clear()
    this.#details.clear()
  }

  #openRow(): HTMLElement | undefined {
    const fragment = toUrlFragment({ ...listOf(this.#at), key: this.#at.key })
    const links = this.#at.key === '' ? [] : [...elementById('key-rows').querySelectorAll('a')]
    return links.find((link) => link.getAttribute('href') === fragment)
  }

  #markKey(): void {
    const open = this.#openRow()
    for (const link of elementById('key-rows').querySelectorAll('a')) link.ariaCurrent = link === open ? 'true' : null
  }
}
