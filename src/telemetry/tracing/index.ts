export { type FollowedParts, Tracing, type TracingOptions } from './tracing.js'
