export { hasStatus, explainS3Error, reportedRegion } from './errors.js'
export { requireWriteConfirmation } from './receipts.js'
export { type S3Environment, s3Environment, s3Settings } from './settings.js'
