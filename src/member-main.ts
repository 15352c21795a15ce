// The child process of `startMember`: the ordinary server, which its parent stops instead of a signal.
import { serveParent } from './tools/cli/supervised.js'
import { nameSources, platformProblem, useCompiledCode } from './tools/launch/index.js'

nameSources()
useCompiledCode()
try {
  await serveParent()
} catch (error) {
  // The parent takes its reason from the log.
  const msg = platformProblem(error) ?? (error instanceof Error ? error.message : String(error))
  process.stderr.write(`${JSON.stringify({ level: 'fatal', msg })}\n`, () => process.exit(1))
}
