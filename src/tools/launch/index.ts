/** @public The bundle's generated entry point imports them. */
export { loadCommands, loadServer } from './cached-script.ts'
export { useCompiledCode } from './compiled-code.ts'
export { hasHiddenNodeOptions } from './hidden-options.ts'
export { platformProblem } from './platforms.ts'
export { nameSources, sourceFinder } from './source-names.ts'
export { endByBrokenPipe, shareStandardStreams } from './standard-streams.ts'
