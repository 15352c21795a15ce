export { confStateJson, confStateOf } from './conf-state.js'
export { NO_TOKENS, type TokenListener } from './auth-requests.js'
export { AlarmSet } from './alarms.js'
export { type ConfigDecision } from './config-changes.js'
export { Membership, NEWEST_RELEASE, sharesUrl } from './membership.js'
export { replayMembership } from './membership-log.js'
export {
  type AppliedPoint,
  CONSISTENT_INDEX,
  type CollectedBatch,
  RowBuffer,
  collectBatch,
  readAppliedPoint,
} from './applied-point.js'
export * from './outcome.js'
export * from './state-machine.js'
export { type TxnPath, choosePathSteps } from './compare.js'
export { rangeQuery } from './read-view.js'
export { checkRevision, headerAt } from './txn.js'
