// Generates the section of docs/reference/flags.md about the flags.

import type { FlagEffect, FlagRow } from './flag-row.ts'
import { GATE_SPECS } from './feature-gates.ts'
import { FLAG_GROUPS } from './flag-table.ts'

export const FLAGS_MARKER = '<!-- flags -->'

type Flag = readonly [name: string, row: FlagRow]

/** Returns the Markdown that goes between the two `FLAGS_MARKER` lines. */
export function flagDocs(): string {
  const groups = Object.fromEntries(FLAG_GROUPS.map(({ title, flags }) => [title, Object.entries(flags)]))
  const { Deprecated: renamed = [], Removed: removed = [], Ignored: ignored = [], ...current } = groups
  const gates = Object.entries(GATE_SPECS).map(([name, { initial, effect }]) => [`${name}=${initial}`, effect] as const)
  const workingGates = gates.filter(([, { state }]) => state === 'works').map(([gate]) => gate)
  return [
    ...Object.entries(current).map(([title, flags]) => `## ${title}\n\n${table(flags)}`),
    '## Feature gates',
    `The defaults are ${codeList(workingGates)}. These gates have no effect:`,
    inertByReason(gates),
    '## Flags without effect',
    inertByReason([...Object.values(current).flat(), ...ignored].map(([name, { effect }]) => [`--${name}`, effect])),
    '## Deprecated',
    'These old names still work. To update one, remove `experimental-` from it. If a feature gate follows it ' +
      'in parentheses, use that gate instead.',
    renamed.map(oldName).join(', '),
    '## Removed',
    'Deployment tools still pass these flags. Only the values shown are supported.',
    inertByReason(removed.map(([name, { initial, effect }]) => [`--${name}=${initial}`, effect])),
  ].join('\n\n')
}

/** Returns a table of the flags that have an effect. */
function table(flags: readonly Flag[]): string {
  const rows = flags.flatMap(([name, { initial, help, effect }]) => {
    if (effect.state === 'inert') return []
    const meaning = effect.limit === '' ? help : `${help.slice(0, -1)} (${effect.limit}).`
    return `| \`--${name}\` | ${initial === '' ? '' : `\`${initial}\``} | ${escaped(meaning)} |`
  })
  return ['| Flag | Default | Meaning |', '| --- | --- | --- |', ...rows].join('\n')
}

/** Lists the settings that have no effect, with one item for each reason. */
function inertByReason(settings: readonly (readonly [name: string, effect: FlagEffect])[]): string {
  const names = new Map<string, string[]>()
  for (const [name, effect] of settings) {
    if (effect.state === 'inert') names.getOrInsert(effect.reason, []).push(name)
  }
  return [...names].map(([reason, group]) => `- ${codeList(group)}: ${escaped(reason)}.`).join('\n')
}

const oldName = ([name, { successor }]: Flag): string =>
  successor !== undefined && 'gate' in successor ? `\`--${name}\` (\`${successor.gate}\`)` : `\`--${name}\``

const codeList = (names: readonly string[]): string => names.map((name) => `\`${name}\``).join(', ')

const escaped = (text: string): string => text.replaceAll('|', '\\|').replaceAll('<', '&lt;')
