// Preloaded into a member of any release. Each SIGUSR2 prints the counts since the previous one.
import { GCProfiler, getHeapStatistics } from 'node:v8'
import { isMainThread } from 'node:worker_threads'
import { countBytes } from '../../dist-test/test/support/byte-counts.js'

const zeros = () => ({
  'peer messages': 0,
  'peer bytes': 0,
  'bytes copied': 0,
  'bytes checksummed': 0,
  'bytes allocated': 0,
})

let counts = zeros()
let heap

/** Returns a function for the bytes allocated on V8's heap from now on: its growth, plus what was collected. */
function watchHeap() {
  const profiler = new GCProfiler()
  profiler.start()
  const before = getHeapStatistics().used_heap_size
  return () => {
    const grown = getHeapStatistics().used_heap_size - before
    const freed = ({ beforeGC, afterGC }) => beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
    return profiler.stop().statistics.reduce((sum, collection) => sum + freed(collection), grown)
  }
}

if (isMainThread) {
  countBytes(process.argv[1], (name, amount) => (counts[name] += amount))
  process.on('SIGUSR2', () => {
    console.error(`counts: ${JSON.stringify({ ...counts, "bytes allocated on V8's heap": heap?.() })}`)
    counts = zeros()
    heap = watchHeap()
  })
}
