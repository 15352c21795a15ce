// Moves the values of deprecated flags to their successors. Using both at once is an error. Checks removed flags.

import { deprecationText } from './flags-deprecated.ts'
import { type RemovedFlag, isRemovedFlag } from './flags-removed.ts'
import { FLAG_NAMES, isFlagName, flagDefinition } from './flag-table.ts'
import { quote } from './go-text.ts'
import { type DeferredLogLine, line } from './outcome.ts'
import type { Settings } from './settings.ts'

/** Copies each deprecated flag's value to the flag or gate that replaces it. Returns an error if both were given. */
export const applyDeprecatedFlags = (settings: Settings): string | undefined => {
  const gates = settings.get('feature-gates')
  const merged = new Map(gates)
  for (const name of FLAG_NAMES) {
    const { successor } = flagDefinition(name)
    if (successor === undefined || !settings.isSet(name)) continue
    const value = settings.get(name)
    if ('gate' in successor) {
      const { gate } = successor
      const on = value === true
      const given = gates.get(gate)
      if (given !== undefined) {
        return `cannot specify both flags: --${name}=${on} and --feature-gates=${gate}=${given} at the same time, please just use --feature-gates=${gate}=${on}`
      }
      merged.set(gate, on)
      continue
    }
    if (!isFlagName(successor.flag)) continue
    if (settings.isSet(successor.flag)) {
      return `cannot set --${name} and --${successor.flag} at the same time, please use --${successor.flag} only`
    }
    settings.putChecked(successor.flag, value)
  }
  if (merged.size > gates.size) settings.replace('feature-gates', merged)
  return undefined
}

/**
 * Returns an error if a removed flag has a value other than its default. Call it before the environment is applied,
 * since such a value is tolerated there.
 */
export const removedFlagsProblem = (settings: Settings): string | undefined => {
  const problems = FLAG_NAMES.filter(isRemovedFlag).flatMap((name) => unsupportedValue(settings, name) ?? [])
  return problems.length === 0 ? undefined : problems.join('; ')
}

const unsupportedValue = (settings: Settings, name: RemovedFlag): string | undefined => {
  const { initial, effect } = flagDefinition(name)
  const value = String(settings.get(name))
  if (value === initial || value === '' || effect.state !== 'inert') return undefined
  return `--${name} is ${quote(value)}, but only ${quote(initial)} is supported: ${effect.reason}`
}

const OTHER_WARNINGS = [
  ['max-snapshots', '--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.'],
  [
    'v2-deprecation',
    '--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.',
  ],
] as const

/** One warning for each deprecated flag that was given. */
export const deprecationLines = (settings: Settings): DeferredLogLine[] => {
  const lines = OTHER_WARNINGS.filter(([name]) => settings.isSet(name)).map(([, text]) =>
    line('warn', text, { event: 'setting' }),
  )
  for (const name of FLAG_NAMES) {
    const { successor } = flagDefinition(name)
    if (successor !== undefined && settings.isSet(name))
      lines.push(line('warn', deprecationText(name, successor), { event: 'setting' }))
    if (!isRemovedFlag(name) || !settings.isSet(name)) continue
    const error = unsupportedValue(settings, name)
    if (error === undefined) lines.push(line('warn', `--${name} was removed and has no effect.`, { event: 'setting' }))
    else lines.push(line('error', 'ignored a setting for a removed feature', { error }))
  }
  return lines
}
