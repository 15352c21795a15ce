export { ApplyWatch } from './apply-watch.js'
export { RequestLog } from './request-log.js'
export { TraceLines } from './trace-lines.js'
