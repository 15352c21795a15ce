// The program `etcd`, also called `quorate`: the server, or the subcommand that the first argument names.
import { runCommand } from './tools/cli/index.js'
import {
  hasHiddenNodeOptions,
  nameSources,
  platformProblem,
  shareStandardStreams,
  useCompiledCode,
} from './tools/launch/index.js'

shareStandardStreams()
nameSources()
useCompiledCode()
if (hasHiddenNodeOptions()) (await import('./host/index.js')).applyNodeOptions()
try {
  const code = await runCommand(process.argv.slice(2))
  if (code !== undefined) process.exitCode = code
} catch (error) {
  const problem = platformProblem(error)
  if (problem === undefined) throw error
  process.stderr.write(`${problem}\n`)
  process.exitCode = 1
}
