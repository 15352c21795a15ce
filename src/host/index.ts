export { LoopBusyPoll } from './busy-poll.js'
export { nodeFileSystem } from './file-system.js'
export { type Directories, type TrackedDirectory, chownToDirectoryOwner, nodeDirectories } from './directories.js'
export { ownerAdvice } from './owner-advice.js'

export {
  defaultHost,
  cpuLimit,
  goArch,
  goOs,
  mountPoints,
  openFileCount,
  openFileLimit,
  processorCounts,
} from './machine.js'
export { runChildProgram } from './child-program.js'
export { wasInvalidUtf8, inheritedDescriptors, keepIgnoredSignals } from './inheritance.js'
export { exitAtOnce, hideEcho, isDescriptorReady, trimHeap } from './libc.js'
export { listen } from './listen.js'
export { lookupWithLibc } from './libc-lookup.js'
export { type Collector, memoryUsage, processMemory, steerCollector } from './memory.js'
export { lookupHost, systemResolver } from './name-resolver.js'
export { applyNodeOptions, inheritedEnvironment } from './node-options.js'
export { loopDelay } from './loop-delay.js'
export { LogOutputFailed } from './log-outputs.js'
export { formatLogTime } from './log-time.js'
export { EARLY_LOGGING, type ProcessLogger, openLogger } from './process-logger.js'
export { type FileAccess, copyAccess } from './file-access.js'
export { wasOnlyPreempted } from './preemption.js'
export { RotatedFiles, type RotationOptions, listRotatedFiles } from './rotating-file.js'
export { notifyReady } from './sd-notify.js'
export { logRuntimeWarnings, setUpProcess, warnOfHostLimits } from './process-setup.js'
export { onStopSignal } from './signals.js'
export { stayAwake } from './stay-awake.js'
export { systemClock } from './system-clock.js'
export { systemRandom } from './system-random.js'
export { withTcpProbes } from './tcp-probes.js'
export { unsyncedFileSystem } from './unsynced-files.js'
export { loadProfiler } from './v8-profiler.js'
export { disablePretenuring, delayTurboFan } from './v8-settings.js'
