// Finds the commands of docs/operating/lost-majority.md. The first line of each block names the set-ups that it is for.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { repositoryRoot } from '../support/repository.ts'
import { examplesIn } from './examples.ts'

export type SetUp = 'systemd' | 'configuration file' | 'Compose'

const PAGE = 'docs/operating/lost-majority.md'
const sections = readFileSync(join(repositoryRoot, PAGE), 'utf8').split(/^##+ /m)

export const isFor = (setUp: SetUp, block: string): boolean => block.split('\n')[0]!.includes(setUp)

/** Returns the blocks for a set-up between a heading and the next one. */
export const blocksUnder = (heading: string, setUp: SetUp): string[] => {
  const section = sections.find((text) => text.startsWith(`${heading}\n`))
  if (section === undefined) throw new Error(`${PAGE} has no heading ${heading}`)
  return examplesIn(PAGE, section)
    .map(({ text }) => text)
    .filter((text) => isFor(setUp, text))
}
