export { ApplyTimer } from './apply-timer.ts'
export { RequestLog } from './request-log.ts'
export { SlowTraceLogger } from './slow-trace-logger.ts'
