export { Tracing, type TracingOptions } from './tracing.js'
