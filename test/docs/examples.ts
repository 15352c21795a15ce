// Finds the fenced examples of the documents. Tests name the examples that they run as literals: coverage.test.ts
// searches for these calls.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { repositoryRoot } from '../support/repository.ts'
import { slashed } from '#support/host/platform.ts'

export interface Example {
  readonly page: string
  readonly line: number
  readonly language: string
  /** Content of the fence, without the indentation of a surrounding list. */
  readonly text: string
}

const FENCED = /^( *)```(\w*)\n(.*?)^\1```$/gms

const readPage = (page: string): string => readFileSync(join(repositoryRoot, page), 'utf8')

/** `content` may be a part of the page. */
export const examplesIn = (page: string, content = readPage(page)): Example[] =>
  [...content.matchAll(FENCED)].map(({ index, 1: indent = '', 2: language = '', 3: text = '' }) => ({
    page,
    line: content.slice(0, index).split('\n').length,
    language,
    text: text.replace(new RegExp(`^${indent}`, 'gm'), ''),
  }))

export const pages: readonly string[] = [
  'README.md',
  ...(readdirSync(join(repositoryRoot, 'docs'), { recursive: true }) as string[])
    .map(slashed)
    .filter((name) => name.endsWith('.md'))
    .map((name) => `docs/${name}`)
    .sort(),
]

export const examples: readonly Example[] = pages.flatMap((page) => examplesIn(page))

/**
 * Returns the example of `page` that begins with `beginning`.
 * @throws unless there is exactly one.
 */
export const example = (page: string, beginning: string): string => {
  const found = examples.filter((one) => one.page === page && one.text.startsWith(beginning))
  if (found.length !== 1) throw new Error(`${page} has ${found.length} examples that begin with ${beginning}`)
  return found[0]!.text
}

/** Returns all examples of `page` in `language`, for a test that runs every one. */
export const examplesOf = (page: string, language: string): string[] =>
  examples.filter((one) => one.page === page && one.language === language).map(({ text }) => text)
