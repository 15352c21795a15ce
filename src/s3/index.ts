export { hasStatus, explainS3Error, reportedRegion } from './errors.ts'
export { requireWriteConfirmation } from './receipts.ts'
export { type S3Environment, s3Environment, s3Settings } from './settings.ts'
