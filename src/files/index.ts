export { FILE_BYTES_MAX, fileStamp, readOperatorFile, readOperatorFileSync } from './operator-file.ts'
