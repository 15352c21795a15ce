export { LoopBusyPoll } from './busy-poll.js'
export { nodeFileSystem } from './file-system.js'
export { type DirectoryState, type Directories, giveToOwner, nodeDirectories } from './directories.js'

export { defaultHost, goArch, goOs, openFileCount, openFileLimit, processorCounts } from './machine.js'
export { lookupAddresses, lookupHost, systemResolver } from './lookup.js'
export { processMemory } from './memory.js'
export { loopDelay } from './loop-delay.js'
export { LogOutputFailed } from './log-outputs.js'
export { formatLogTime } from './log-time.js'
export {
  EARLY_LOGGING,
  type LogLevel,
  type LoggingOptions,
  type ProcessLogger,
  loggerOver,
  openLogger,
} from './process-logger.js'
export { RotatedFiles, type RotationOptions, backupsOf } from './rotating-file.js'
export { notifyReady } from './sd-notify.js'
export { onStopSignal, setProcessTitle } from './signals.js'
export { stayAwake } from './stay-awake.js'
export { systemClock } from './system-clock.js'
export { systemRandom } from './system-random.js'
export { unsyncedFileSystem } from './unsynced-files.js'
export { boundFullCollections, boundYoungGeneration, keepYoungObjectsYoung, optimiseEarly } from './v8-settings.js'
