export { optionsToArguments, optionName } from './option-types.js'
export { humanBytes } from '../../base/index.js'
export { parseDuration } from './duration.js'
export { FLAG_GROUPS, isFlagName } from './flag-table.js'
export { isGateOn } from './feature-gates.js'
export { type ParseResult, parseBoolean, parseInteger } from './go-number.js'
export { quote } from './go-text.js'
export { CIPHER_SUITES, HTTP2_SUITES } from './start-checks.js'

export {
  type LookupHost,
  clusterText,
  duplicateUrl,
  joinProblem,
  newClusterProblem,
  urlInequality,
} from './new-cluster.js'
export { MEMORY_BYTES_MIN, parseSize } from './memory-limit.js'
export { parseYaml } from './yaml-document.js'
export { BUILD_LINES, COMMAND_SUMMARIES, SERVER_VERSION, flagList } from './help.js'
export { suggestionFor } from './suggestion.js'
export { UNKNOWN_PLATFORM, loadConfig } from './load-config.js'
export type { ConfigOutcome, ExitOutcome, DeferredLogLine, RunOutcome } from './outcome.js'
export type { LoggingConfig, ServerConfig, TlsFiles } from './server-config.js'
export {
  type ListenUrl,
  canonicalHost,
  isIp,
  isTls,
  joinHostPort,
  parseCluster,
  parseListenUrl,
  parsePeerUrls,
  parseUrlList,
  splitHostPort,
  urlTexts,
} from './urls.js'
