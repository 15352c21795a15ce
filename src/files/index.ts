export { FILE_BYTES_MAX, fileStamp, readOperatorFile, readOperatorFileNow } from './operator-file.js'
