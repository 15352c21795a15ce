// Commands of the program. Each is loaded only when it is used, so that it does not slow down the start of the others.

import type { Command } from './command.js'
import { expandHelp } from './common/split-command.js'
import { endEarlyAsProcessOne, ignoreSignals } from './signals.js'

/** Maps the first argument to a command. Any other argument is a flag of the server. */
export const SUBCOMMANDS: Readonly<Record<string, () => Promise<Command>>> = {
  audit: async () => (await import('./audit.js')).audit,
  backup: async () => (await import('./backup/index.js')).backup,
  decrypt: async () => (await import('./decrypt.js')).decrypt,
  del: async () => (await import('./keys/kv.js')).del,
  du: async () => (await import('./keys/du.js')).du,
  gateway: async () => (await import('./tcp-gateway/index.js')).gateway,
  get: async () => (await import('./keys/kv.js')).get,
  'grpc-proxy': async () => (await import('./grpc-proxy/index.js')).grpcProxy,
  health: async () => (await import('./health.js')).health,
  history: async () => (await import('./keys/history.js')).history,
  leave: async () => (await import('./leave.js')).leave,
  put: async () => (await import('./keys/kv.js')).put,
  snapshot: async () => (await import('./snapshot.js')).snapshot,
  status: async () => (await import('./status.js')).status,
  top: async () => (await import('./keys/top.js')).top,
  undelete: async () => (await import('./keys/undelete.js')).undelete,
  verify: async () => (await import('./verify.js')).verify,
  version: async () => (await import('./version.js')).version,
  watch: async () => (await import('./keys/watch.js')).watch,
}

const server: Command = async (args) => {
  const undo = endEarlyAsProcessOne()
  const { serve } = await import('./serve.js')
  // The server handles the signals from its first turn on.
  const serving = serve(args)
  undo()
  await serving
  return undefined
}

/** `args` are the words after the program's name. */
export const runCommand = async (args: readonly string[]): Promise<number | undefined> => {
  ignoreSignals()
  const [name, ...rest] = expandHelp(args)
  const load = name !== undefined && Object.hasOwn(SUBCOMMANDS, name) ? SUBCOMMANDS[name] : undefined
  if (load !== undefined) return (await load())(rest)
  if (name === undefined) return server([])
  if (name === '' || name.startsWith('-')) return server([name, ...rest])
  const { unknownCommand } = await import('./common/unknown-command.js')
  process.stderr.write(unknownCommand('quorate', name, Object.keys(SUBCOMMANDS)))
  return 1
}
