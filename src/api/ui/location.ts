// The prefix and the key that the page shows. They are in the URL's fragment, so that links and the back button work.

import { element } from './dom.js'
import { parseKey, urlText } from './key-text.js'

export interface KeyLocation {
  readonly prefix: string
  /** The key whose details are open; empty for none. */
  readonly key: string
}

export function currentLocation(): KeyLocation {
  const [, prefix = '', key = ''] = /^#prefix=([^&]*)(?:&key=(.*))?$/.exec(location.hash) ?? []
  return { prefix: parseKey(prefix), key: parseKey(key) }
}

export const fragmentOf = (prefix: string, key = ''): string =>
  `#prefix=${urlText(prefix)}${key && `&key=${urlText(key)}`}`

export function linkTo(text: string, prefix: string, key = ''): HTMLElement {
  const link = element('a', 'key', text)
  link.setAttribute('href', fragmentOf(prefix, key))
  return link
}
