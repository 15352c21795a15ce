export { type BucketOptions, S3Bucket } from './bucket.js'
export { type ClientSettings, connectS3 } from './client.js'
export { type S3Options, S3Store } from './store.js'
