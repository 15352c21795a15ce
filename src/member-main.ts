// Entry point of the child process of `startMember`: the ordinary server, but stopped by its parent, not by a signal.
import { requireNodeVersion } from './base/index.ts'
import { serveParent } from './tools/cli/supervised.ts'
import { nameSources, platformProblem, useCompiledCode } from './tools/launch/index.ts'

nameSources()
useCompiledCode()
try {
  // The parent has checked its own version, but the program at its path may have been replaced since.
  requireNodeVersion()
  await serveParent()
} catch (error) {
  // The parent process reads the cause of the failure from this log line.
  const msg = platformProblem(error) ?? (error instanceof Error ? error.message : String(error))
  process.stderr.write(`${JSON.stringify({ level: 'fatal', msg })}\n`, () => process.exit(1))
}
