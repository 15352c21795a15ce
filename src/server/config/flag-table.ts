// Single table of all flags, from which parsing, environment, configuration file, help and documentation are derived.

import type { FlagValueByKind, FlagRow } from './flag-row.ts'
import { clusteringFlags } from './flags-clustering.ts'
import { deprecatedFlags } from './flags-deprecated.ts'
import { memberFlags } from './flags-member.ts'
import {
  commandFlags,
  featureFlags,
  ignoredFlags,
  loggingFlags,
  monitoringFlags,
  tracingFlags,
  unsafeFlags,
} from './flags-operation.ts'
import { quorateFlags } from './flags-quorate.ts'
import { removedFlags } from './flags-removed.ts'
import { authFlags, securityFlags } from './flags-security.ts'

const table = {
  ...memberFlags,
  ...clusteringFlags,
  ...securityFlags,
  ...authFlags,
  ...monitoringFlags,
  ...loggingFlags,
  ...tracingFlags,
  ...featureFlags,
  ...quorateFlags,
  ...unsafeFlags,
  ...commandFlags,
  ...deprecatedFlags,
  ...removedFlags,
  ...ignoredFlags,
} as const

export type FlagName = keyof typeof table
/** Type of the flag's parsed value. */
export type FlagValue<N extends FlagName> = FlagValueByKind[(typeof table)[N]['kind']]
/** All values by flag. Durations are in milliseconds here. */
export type FlagValues = { readonly [N in FlagName]: FlagValue<N> }

export interface FlagGroup {
  readonly title: string
  /** Whether `-h` lists this group. */
  readonly shown: boolean
  readonly flags: Readonly<Record<string, FlagRow>>
}

/** Groups in the order of `-h`. */
export const FLAG_GROUPS: readonly FlagGroup[] = [
  { title: 'Member', shown: true, flags: memberFlags },
  { title: 'Clustering', shown: true, flags: clusteringFlags },
  { title: 'Security', shown: true, flags: securityFlags },
  { title: 'Auth', shown: true, flags: authFlags },
  { title: 'Profiling and Monitoring', shown: true, flags: monitoringFlags },
  { title: 'Logging', shown: true, flags: loggingFlags },
  { title: 'Distributed tracing', shown: true, flags: tracingFlags },
  { title: 'Features', shown: true, flags: featureFlags },
  { title: 'Not in etcd', shown: true, flags: quorateFlags },
  { title: 'Unsafe feature', shown: true, flags: unsafeFlags },
  { title: 'Command', shown: false, flags: commandFlags },
  { title: 'Deprecated', shown: false, flags: deprecatedFlags },
  { title: 'Removed', shown: false, flags: removedFlags },
  { title: 'Ignored', shown: false, flags: ignoredFlags },
]

export const FLAG_NAMES = Object.keys(table) as readonly FlagName[]

export const isFlagName = (name: string): name is FlagName => Object.hasOwn(table, name)

export const flagDefinition = (name: FlagName): FlagRow => table[name]

/** Returns the environment variable of a flag, such as `ETCD_DATA_DIR` for `data-dir`. */
export const envVariableOf = (name: FlagName): string => `ETCD_${name.toUpperCase().replaceAll('-', '_')}`

/** Key in the configuration file; undefined when the flag cannot be set there. */
export const fileKeyOf = (name: FlagName): string | undefined => {
  const { fileKey } = flagDefinition(name)
  return fileKey === null ? undefined : (fileKey ?? name)
}

/** Tells whether a flag is a `--quorate-*` flag whose default is empty. */
export const isQuorateTextFlag = (name: FlagName): boolean =>
  name.startsWith('quorate-') && flagDefinition(name).initial === ''
