export { S3Bucket } from './bucket.js'
export { connectS3 } from './client.js'
export { S3Store } from './store.js'
