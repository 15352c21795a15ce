export { ApplyTimer } from './apply-watch.js'
export { RequestLog } from './request-log.js'
export { SlowTraceLogger } from './trace-lines.js'
