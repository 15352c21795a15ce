export { MemoryDisk } from './memory-disk.ts'
export { MemoryLogs } from './memory-log.ts'
export { MemoryStores } from './memory-stores.ts'
