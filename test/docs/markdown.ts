// Finds the links, anchors and code spans of a page.
import Slugger from 'github-slugger'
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
  const anchors: string[] = []
  const slugger = new Slugger()
  const codeSpans: string[] = []
  const marked = new Marked()
  void marked.walkTokens(marked.lexer(markdown), (any) => {
    const token = any as MarkedToken
    if ((token.type === 'link' || token.type === 'image') && isRelative(token.href)) links.push(token.href)
    if (token.type === 'heading') anchors.push(slugger.slug(token.text))
    if (token.type === 'codespan') codeSpans.push(token.text)
  })
  return { links, anchors, codeSpans }
}
