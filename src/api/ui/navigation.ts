// Shows the view that the address names. The space and the keys are read when the user navigates, signs in or presses
// Show, never by a timer: measuring a large store is work for the member.

import { inputById, isShown, linkTo, elementById } from './dom.ts'
import type { GatewayClient } from './gateway.ts'
import { keyText, parseKey, shortKeyText } from './key-text.ts'
import { KeysView } from './keys-view.ts'
import { type PageAddress, VIEWS, toUrlFragment, parseAddress } from './location.ts'
import type { PageModel } from './page-model.ts'
import { SpaceView } from './space-view.ts'

const LEVELS_SHOWN = 16

export class Navigation {
  readonly #gateway: GatewayClient
  readonly #browsers: { readonly space: SpaceView; readonly keys: KeysView }
  /** The login session for which the shown data was read; undefined while the user has no access. */
  #session: number | undefined
  #at = parseAddress(location.hash)
  /** Whether the next change of address reads everything again. */
  #isStale = false

  constructor(gateway: GatewayClient) {
    this.#gateway = gateway
    this.#browsers = { space: new SpaceView(gateway), keys: new KeysView(gateway) }
    window.addEventListener('hashchange', () => this.#open(this.#isStale ? undefined : this.#at))
    // A link to the current address causes no `hashchange`.
    document.addEventListener('click', ({ target, ctrlKey, metaKey, shiftKey }) => {
      const link = target instanceof Element ? target.closest('a') : null
      if (link?.getAttribute('href') !== location.hash || ctrlKey || metaKey || shiftKey) return
      this.#open()
      this.#focusView()
    })
    elementById('prefix-form').addEventListener('submit', (event) => {
      event.preventDefault()
      const { view, deleted } = this.#at
      const prefix = parseKey(inputById('prefix').value)
      const search = view === 'keys' ? parseKey(inputById('search').value.trim()) : ''
      const key = prefix === this.#at.prefix && search === this.#at.search ? this.#at.key : ''
      const fragment = toUrlFragment({ view, deleted, search, prefix, key })
      this.#isStale = true
      if (fragment === toUrlFragment(this.#at)) this.#open()
      else location.hash = fragment
    })
    this.#open()
  }

  show({ refused, lost, session: asked }: PageModel): void {
    // A slow or stopped member leaves the views as they are, unless the user has signed out.
    if ((lost !== undefined || refused?.failureKind === 'lost') && this.#session === this.#gateway.session) return
    const session = asked === this.#gateway.session && (lost ?? refused) === undefined ? asked : undefined
    if (session === this.#session) return
    this.#session = session
    this.#open()
  }

  /** Shows the view that the URL names. Data already loaded for `before`, the previous address, is reused. */
  #open(before?: PageAddress): void {
    const at = (this.#at = parseAddress(location.hash))
    const hadFocus = document.activeElement !== document.body
    this.#isStale = false
    const shown = before?.view === at.view ? before : undefined
    const isBrowsing = at.view !== 'cluster' && this.#session !== undefined
    document.documentElement.dataset['view'] = at.view
    elementById('browser').hidden = !isBrowsing
    for (const view of VIEWS) {
      const tab = elementById(`${view}-tab`)
      tab.setAttribute('href', toUrlFragment({ view, prefix: view === 'cluster' ? '' : at.prefix }))
      tab.ariaCurrent = view === at.view ? 'page' : null
      elementById(`${view}-view`).hidden = view !== at.view
    }
    if (before !== undefined && shown === undefined) window.scrollTo(0, 0)
    if (shown?.prefix !== at.prefix || shown.search !== at.search || shown.deleted !== at.deleted)
      showPrefix(isBrowsing ? at : undefined)
    for (const [view, browser] of Object.entries(this.#browsers)) {
      if (isBrowsing && view === at.view) browser.open(at, shown)
      else browser.clear()
    }
    // The focus is lost if its element has been hidden or replaced.
    const focused = document.activeElement ?? document.body
    if (hadFocus && (focused === document.body || !isShown(focused))) this.#focusView()
  }

  #focusView(): void {
    const { view } = this.#at
    if (view === 'cluster' || this.#session === undefined) elementById(`${view}-tab`).focus()
    else this.#browsers[view].focus()
  }
}

/** Fills the form and the links to the levels of the prefix. */
function showPrefix(at: PageAddress | undefined): void {
  inputById('prefix').value = keyText(at?.prefix ?? '')
  inputById('search').value = keyText(at?.search ?? '')
  if (at === undefined) return elementById('levels').replaceChildren()
  const { view, prefix, deleted } = at
  const links = [...prefix.matchAll(/.[^/]*\/?/gs)]
    .slice(0, LEVELS_SHOWN)
    .map(({ 0: name, index }) =>
      linkTo(shortKeyText(name), { view, deleted, prefix: prefix.slice(0, index + name.length) }),
    )
  elementById('levels').replaceChildren(linkTo('All keys', { view, deleted }), ...links)
}
