// Generates the section of docs/reference/flags.md about the flags.

import type { Effect, FlagRow } from './flag-row.js'
import { GATE_SPECS } from './feature-gates.js'
import { FLAG_GROUPS } from './flag-table.js'

export const FLAGS_MARKER = '<!-- flags -->'

/** Markdown between the two markers, ending with a line break. */
export const flagDocs = (): string => {
  let text =
    'Every flag of etcd 3.7, old ones that deployment tools still pass, and ours. *Works*: the server acts on it. *No effect*:\n' +
    'accepted and checked.\n'
  for (const { title, flags } of FLAG_GROUPS) {
    text += `\n### ${title}\n\n| Flag | Default | State | Meaning |\n| --- | --- | --- | --- |\n`
    for (const [name, row] of Object.entries(flags)) {
      text += `| \`--${name}\` | ${initialOf(row)} | ${stateOf(row.effect)} | ${cell(row.help)} |\n`
    }
  }
  text += '\n### Feature gates\n\n| Gate | Default | State |\n| --- | --- | --- |\n'
  for (const [name, { initial, effect }] of Object.entries(GATE_SPECS)) {
    text += `| \`${name}\` | \`${initial}\` | ${stateOf(effect)} |\n`
  }
  return text
}

const initialOf = (row: FlagRow): string => (row.initial === '' ? '' : `\`${row.initial}\``)

const stateOf = (effect: Effect): string => {
  if (effect.state === 'inert') return `no effect: ${cell(effect.reason)}`
  return effect.limit === '' ? 'works' : `works: ${cell(effect.limit)}`
}

const cell = (text: string): string => text.replaceAll('|', '\\|').replaceAll('<', '&lt;')
