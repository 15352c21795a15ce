// Finds the links, anchors and code spans of a page.
import { Marked, type MarkedToken } from 'marked'

export interface Page {
  /** Targets of relative links, as written. */
  readonly links: readonly string[]
  readonly anchors: readonly string[]
  readonly codeSpans: readonly string[]
}

export const isRelative = (href: string): boolean => !/^[a-z]+:/.test(href)

export function parsePage(markdown: string): Page {
  const links: string[] = []
  const headings: string[] = []
  const codeSpans: string[] = []
  const marked = new Marked()
  void marked.walkTokens(marked.lexer(markdown), (any) => {
    const token = any as MarkedToken
    if ((token.type === 'link' || token.type === 'image') && isRelative(token.href)) links.push(token.href)
    if (token.type === 'heading') headings.push(token.text)
    if (token.type === 'codespan') codeSpans.push(token.text)
  })
  // GitHub's rule: lower case, no punctuation, hyphens for spaces, and a number after a repeated heading.
  const anchors = headings
    .map((text) =>
      text
        .toLowerCase()
        .replace(/\]\(.*?\)|[^\w -]/g, '')
        .replaceAll(' ', '-'),
    )
    .map((id, i, ids) => {
      const repeats = ids.slice(0, i).filter((earlier) => earlier === id).length
      return repeats === 0 ? id : `${id}-${repeats}`
    })
  return { links, anchors, codeSpans }
}
