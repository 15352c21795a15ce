export { S3Bucket } from './bucket.ts'
export { connectS3 } from './client.ts'
export { S3Store } from './store.ts'
