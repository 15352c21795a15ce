// Warns of settings that are ignored, although the operator may rely on them to secure or preserve the data.

import { FLAG_NAMES, fileKeyOf, envVariableOf } from './flag-table.js'
import { type DeferredLogLine, line } from './outcome.js'
import type { Settings } from './settings.js'

/** Variables that only the start script of Bitnami's image reads. */
const BITNAMI_PASSWORDS = ['ETCD_ROOT_PASSWORD', 'ETCD_ROOT_PASSWORD_FILE']
const BITNAMI_VARIABLES = [...BITNAMI_PASSWORDS, 'ALLOW_NONE_AUTHENTICATION']

/** Returns a warning for each `--quorate-*` flag or variable that is ignored because there is a configuration file. */
export const ignoredFlagWarnings = (commandLine: Settings, env: NodeJS.ProcessEnv): DeferredLogLine[] =>
  FLAG_NAMES.filter((name) => name.startsWith('quorate-')).flatMap((name) => {
    const given = [
      commandLine.isSet(name) ? `--${name}` : [],
      env[envVariableOf(name)] ? envVariableOf(name) : [],
    ].flat()
    const remedy = `set the key ${fileKeyOf(name)} in that file`
    return given.map((setting) =>
      line('warn', `${setting} is ignored because of the configuration file; ${remedy}`, { event: 'setting' }),
    )
  })

/** Returns warnings if the environment is meant for Bitnami's etcd image, and the equivalent flags are not set. */
export function bitnamiWarnings(settings: Settings, env: NodeJS.ProcessEnv, dataDir: string): DeferredLogLine[] {
  const lines: DeferredLogLine[] = []
  const password = BITNAMI_PASSWORDS.find((variable) => env[variable])
  if (password !== undefined && settings.get('quorate-root-password-file') === '') {
    const text = `${password} of Bitnami's image is ignored: authentication is off, unless it was enabled earlier`
    const remedy = 'set --quorate-root-password-file, as docs/operating/migration.md describes'
    lines.push(line('warn', text, { 'data-dir': dataDir, remedy }))
  }
  if (BITNAMI_VARIABLES.some((variable) => env[variable]) && settings.get('data-dir') === '') {
    const text = "the data goes to the working directory, not to the volume of Bitnami's image at /bitnami/etcd"
    const remedy =
      'move any data to /bitnami/etcd/data, and set --data-dir to it, as docs/operating/migration.md describes'
    lines.push(line('warn', text, { 'data-dir': dataDir, remedy }))
  }
  return lines
}

/** Warns that `OTEL_*` variables, which etcd reads, are ignored. Omits their values, which may hold credentials. */
export function openTelemetryWarnings(settings: Settings, env: NodeJS.ProcessEnv): DeferredLogLine[] {
  const variables = Object.keys(env).filter((name) => name.startsWith('OTEL_') && (env[name] ?? '') !== '')
  if (variables.length === 0 || !settings.get('enable-distributed-tracing')) return []
  return [
    line('warn', `tracing ignores ${variables.sort().join(', ')}; only the --distributed-tracing flags configure it`, {
      event: 'setting',
    }),
  ]
}
