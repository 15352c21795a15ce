// The section about keys: the space, the list and the details at the location in the URL. It reads them when the user
// navigates, signs in or refreshes, never by a timer: measuring a large store is work for the member.

import { element, input, part, setText } from './dom.js'
import { type GatewayClient, problemText } from './gateway.js'
import { readKeyDetails } from './key-details.js'
import { readKeyPage } from './key-list.js'
import { keyText, parseKey, shortKeyText } from './key-text.js'
import { type KeyLocation, currentLocation, fragmentOf, linkTo } from './location.js'
import type { Picture } from './picture.js'
import { showSpace } from './space-view.js'
import { readSpace } from './usage.js'

const LEVELS_SHOWN = 16

/** A part of the section that shows only the result of its latest read. */
class Pane<T> {
  readonly #show: (result: T | undefined, note: string) => void
  #reads = 0

  constructor(show: (result: T | undefined, note: string) => void) {
    this.#show = show
  }

  /** Without `read`, the pane is emptied. */
  load(read?: () => Promise<T>): void {
    const number = ++this.#reads
    const show = (result: T | undefined, note: string): void => {
      if (number === this.#reads) this.#show(result, note)
    }
    show(undefined, read === undefined ? '' : 'Reading…')
    read?.().then(
      (result) => show(result, ''),
      (error: unknown) => show(undefined, problemText(error)),
    )
  }
}

export class KeysView {
  readonly #gateway: GatewayClient
  /** The gateway's session whose data is shown; undefined while the section is hidden. */
  #session: number | undefined
  #at: KeyLocation = { prefix: '', key: '' }
  /** Starts of the pages up to the one that is shown, and of the next. */
  #pages = ['']
  #next = ''
  readonly #space = new Pane(showSpace)
  readonly #list = new Pane<Awaited<ReturnType<typeof readKeyPage>>>((page, note) => {
    this.#next = page?.next ?? ''
    part('key-rows').replaceChildren(...(page?.rows ?? []))
    part('key-table').hidden = !page?.rows.length
    setText(part('key-note'), page?.rows.length === 0 ? 'No keys.' : note)
    part('keys-previous').hidden = this.#pages.length === 1
    part('keys-next').hidden = this.#next === ''
  })
  readonly #details = new Pane<HTMLElement[]>((parts, note) => {
    part('key-details').replaceChildren(...(parts ?? [element('p', 'note', note)]))
    part('key-details').hidden = parts === undefined && note === ''
    if (parts !== undefined) part('key-details').scrollIntoView({ block: 'nearest' })
  })

  constructor(gateway: GatewayClient) {
    this.#gateway = gateway
    window.addEventListener('hashchange', () => this.#load(currentLocation().prefix !== this.#at.prefix))
    part('prefix-form').addEventListener('submit', (event) => {
      event.preventDefault()
      const prefix = parseKey(input('prefix').value)
      if (prefix === this.#at.prefix) this.#load(true)
      else location.hash = fragmentOf(prefix)
    })
    part('keys-deleted').addEventListener('change', () => this.#turnTo(['']))
    part('keys-previous').addEventListener('click', () => this.#turnTo(this.#pages.slice(0, -1)))
    part('keys-next').addEventListener('click', () => this.#turnTo([...this.#pages, this.#next]))
  }

  show({ refused, lost, session: asked }: Picture): void {
    const isCurrent = asked === this.#gateway.session
    if (isCurrent && lost !== undefined) return
    const session = isCurrent && refused === undefined ? asked : undefined
    if (session === this.#session) return
    this.#session = session
    part('keys').hidden = session === undefined
    if (session !== undefined) return this.#load(true)
    for (const pane of [this.#space, this.#list, this.#details]) pane.load()
    part('levels').replaceChildren()
  }

  #load(withPrefix: boolean): void {
    if (this.#session === undefined) return
    const { prefix, key } = (this.#at = currentLocation())
    this.#details.load(key === '' ? undefined : () => readKeyDetails(this.#gateway, key))
    if (!withPrefix) return
    input('prefix').value = keyText(prefix)
    const levels = [...prefix.matchAll(/.[^/]*\/?/gs)].slice(0, LEVELS_SHOWN)
    const links = levels.map(({ 0: name, index }) => linkTo(shortKeyText(name), prefix.slice(0, index + name.length)))
    part('levels').replaceChildren(linkTo('All keys', ''), ...links)
    this.#space.load(() => readSpace(this.#gateway, prefix))
    this.#turnTo([''])
  }

  #turnTo(pages: string[]): void {
    this.#pages = pages
    this.#list.load(() =>
      readKeyPage(this.#gateway, this.#at.prefix, pages.at(-1) ?? '', input('keys-deleted').checked),
    )
  }
}
