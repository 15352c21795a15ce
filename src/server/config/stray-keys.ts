// Refuses an unknown key of the configuration file that asks for protection which the file lacks: a key at the wrong
// indentation, a flag's name in place of its key, or a misspelt key for the password or the encryption keys.

import { COMPARED_MAX, type UnknownKey } from './file-schema.js'
import { fileKeyOf } from './flag-table.js'
import { PROTECTIVE_FLAGS, type ProtectiveFlag, asksForProtection, hasProtection } from './protection.js'
import { secretFlagNear } from './secret-settings.js'
import type { Settings } from './settings.js'

const PEER_SECTION = 'peer-transport-security'

export function strayKeyProblem(unknown: readonly UnknownKey[], settings: Settings): string | undefined {
  for (const stray of unknown) {
    const flag = flagsMeantBy(stray, settings).find(
      (each) => asksForProtection(each, stray.value) && !hasProtection(settings, each),
    )
    if (flag === undefined) continue
    const [section, key] = fileKeyOf(flag)!.split('.')
    const place = key === undefined ? `${section}, without indentation` : `${key}, indented below ${section}`
    return `the key ${stray.path} is unknown, so its protection would be missing: write it as ${place}, or remove it`
  }
  return undefined
}

function flagsMeantBy({ path, key }: UnknownKey, settings: Settings): ProtectiveFlag[] {
  const name = key.toLowerCase().replaceAll('_', '-')
  const secret = key.length > COMPARED_MAX ? undefined : secretFlagNear(key)
  if (secret !== undefined) return [secret]
  const named = PROTECTIVE_FLAGS.filter((flag) =>
    [flag, fileKeyOf(flag), fileKeyOf(flag)!.split('.')[1]].includes(name),
  )
  if (named.length < 2) return named
  // Both sections have this key. Outside them, it may have slipped out of the peers' if that sets up TLS.
  const [client, peer] = named as [ProtectiveFlag, ProtectiveFlag]
  if (path.startsWith(`${PEER_SECTION}.`)) return [peer]
  return hasProtection(settings, 'peer-cert-file') ? [peer, client] : [client]
}
