// Preloaded into a member, plays a cloud volume with an empty page cache: the first read of each page of a value file
// takes 2 ms and its time at 125 MB/s. A blocking read blocks for that long; an asynchronous one completes later.
// SIGUSR2 switches this on. The next SIGUSR2 prints the number of reads that were slowed down.
const fs = require('node:fs')
const { syncBuiltinESMExports } = require('node:module')

const PAGE_BYTES = 4096
const READ_MS = 2
const BYTES_PER_MS = 125_000

const { read, readSync } = fs
const cached = new Set()
const never = new Int32Array(new SharedArrayBuffer(4))
let isCold = false
let slowReads = 0

process.on('SIGUSR2', () => {
  if (isCold) console.error(`slow disk: ${slowReads} reads`)
  isCold = true
})

fs.read = (...args) => {
  const ms = costMs(...args)
  if (ms > 0) setTimeout(read, ms, ...args)
  else read(...args)
}
fs.readSync = (...args) => {
  const ms = costMs(...args)
  if (ms > 0) Atomics.wait(never, 0, 0, ms)
  return readSync(...args)
}
syncBuiltinESMExports()

function costMs(fd, _buffer, _offset, length, position) {
  if (!isCold || typeof position !== 'number') return 0
  const path = fs.readlinkSync(`/proc/self/fd/${fd}`)
  if (!path.endsWith('.val')) return 0
  const before = cached.size
  for (let page = Math.floor(position / PAGE_BYTES); page * PAGE_BYTES < position + length; page++)
    cached.add(`${path} ${page}`)
  if (cached.size === before) return 0
  slowReads++
  return READ_MS + ((cached.size - before) * PAGE_BYTES) / BYTES_PER_MS
}
