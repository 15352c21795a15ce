export { untilAborted } from './abort.js'

export * from './assert.js'
export { BatchedWriter, writeBatched } from './batched-writer.js'
export { BLOCK_BYTES, BlockPool, type PooledBytes } from './block-pool.js'
export { BUILD, type Build } from './build.js'
export * from './bytes.js'
export { formatDuration, formatMs } from './duration.js'
export { asError, errorCode, errorText } from './errors.js'
export * from './file-text.js'
export * from './host-port.js'
export { humanBytes } from './human-bytes.js'
export * from './ids.js'
export * from './json-fields.js'
export {
  PREFIX_LEVEL_BYTES_MAX,
  OPEN_END,
  prefixAtDepth,
  nextLevelLength,
  prefixEnd,
  prefixEndBytes,
} from './key-prefix.js'
export { escapeKey, unescapeKey } from './key-text.js'
export * from './lent.js'
export { nearestName, unknownOption } from './nearest-name.js'
export * from './origin.js'
export * from './parsed.js'
export { type Pem, type PemBlock, decodePem, firstPrivateKeyBlock, pemFailureHint, encodePem, readPem } from './pem.js'
export { warnOfPem } from './pem-warnings.js'
export { poison, startPoisoning } from './poison.js'
export { quote, quotedCharacter } from './quote.js'
export * from './revision-bump.js'
export { RingQueue } from './ring-queue.js'
export { REDACTED, shownArguments, withoutSecrets } from './secrets.js'
export { SerialQueue } from './serial-queue.js'
export { printableKey, printableValue } from './terminal-text.js'
export { TextMap } from './text-map.js'
export { parsePointInTime } from './time-text.js'
export { TopList } from './top-list.js'
export {
  type ClientEndpoint,
  type HostPort,
  type MemberAddress,
  authorityOf,
  endpointHost,
  isTlsDowngrade,
  memberAddress,
  parseEndpoint,
  parseSocketUrl,
  parseUrl,
} from './url.js'
export { putVarint, readVarint, varintSize } from './varint.js'
export * from './version.js'
export { TokenBucket } from './token-bucket.js'
export { embeddedFiles } from './embedded-files.js'
export { splitBytes } from './pieces.js'
export { combineCrc } from './crc-combine.js'
export { type S3Location, parseS3Url } from './s3-url.js'
