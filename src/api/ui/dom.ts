// Helpers for the page's elements. Text is always inserted as text, never as HTML.

import { type PageAddress, toUrlFragment } from './location.ts'

type Child = Node | string

export function element(tag: string, className = '', ...children: readonly Child[]): HTMLElement {
  const made = document.createElement(tag)
  if (className !== '') made.className = className
  made.append(...children)
  return made
}

export function linkTo(text: Child, address: Partial<PageAddress>): HTMLElement {
  const link = element('a', 'key', text)
  link.setAttribute('href', toUrlFragment(address))
  return link
}

/** Returns an element of the page by its id. */
export function elementById(id: string): HTMLElement {
  const found = document.getElementById(id)
  if (found === null) throw new Error(`the page has no #${id}`)
  return found
}

export function inputById(id: string): HTMLInputElement {
  const found = elementById(id)
  if (found instanceof HTMLInputElement) return found
  throw new TypeError(`#${id} is not an input`)
}

export const isShown = (one: Element): boolean => one.getClientRects().length > 0

/** Returns a row of a table: its title, and numbers. */
export function tableRow(title: Child, ...numbers: readonly string[]): HTMLElement {
  const head = element('th', '', title)
  head.setAttribute('scope', 'row')
  return element('tr', '', head, ...numbers.map((text) => element('td', 'number', text)))
}

/** Sets a node's text only if it has changed, so that a refresh does not clear the user's selection. */
export const setText = (node: Node, text: string): void => {
  if (node.textContent !== text) node.textContent = text
}

export interface DomRow<T> {
  readonly root: HTMLElement
  readonly show: (item: T) => void
}

/**
 * Renders a list of items as the children of one element. A child is reused as long as its item's key is in the list.
 */
export class DomRows<T> {
  readonly #parent: HTMLElement
  readonly #make: () => DomRow<T>
  readonly #rows = new Map<string, DomRow<T>>()

  constructor(parent: HTMLElement, make: () => DomRow<T>) {
    this.#parent = parent
    this.#make = make
  }

  show(items: readonly T[], keyOf: (item: T) => string): void {
    const keys = new Set(items.map(keyOf))
    for (const [key, { root }] of this.#rows) {
      if (keys.has(key)) continue
      root.remove()
      this.#rows.delete(key)
    }
    for (const [i, item] of items.entries()) {
      const key = keyOf(item)
      const row = this.#rows.get(key) ?? this.#make()
      this.#rows.set(key, row)
      row.show(item)
      const there = this.#parent.children[i]
      if (there !== row.root) this.#parent.insertBefore(row.root, there ?? null)
    }
  }
}
