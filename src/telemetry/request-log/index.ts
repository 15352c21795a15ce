export { ApplyTimer } from './apply-timer.js'
export { RequestLog } from './request-log.js'
export { SlowTraceLogger } from './slow-trace-logger.js'
