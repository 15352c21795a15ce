/** @public The bundle's generated entry point imports them. */
export { loadCommands, loadServer } from './cached-script.js'
export { useCompiledCode } from './compiled-code.js'
export { hasHiddenNodeOptions } from './hidden-options.js'
export { platformProblem } from './platforms.js'
export { nameSources, sourceFinder } from './source-names.js'
export { endByBrokenPipe, shareStandardStreams } from './standard-streams.js'
