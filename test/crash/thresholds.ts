// Makes the thresholds of WAL and store small, so that a short history takes the paths for large data.
import type { Test } from 'tap'
import { THRESHOLDS } from '#src/storage/thresholds.ts'
import { seededRandom } from '#support/base.ts'

const USUAL = { ...THRESHOLDS }
/** The smallest and the largest small value of each threshold. Crash tests draw records of up to 2000 bytes. */
const SMALL: Readonly<Record<keyof typeof THRESHOLDS, readonly [number, number]>> = {
  walPieceBytes: [32, 1500],
  walUnwrittenBytesMax: [16, 64],
  sealedRecordBytes: [1, 1500],
  recordBufferBytes: [64, 256],
  recordBufferBytesMax: [256, 2000],
  spanBytes: [1, 2000],
  spanEntries: [1, 8],
  segmentBlockBytes: [8, 2000],
  lastRecordBytes: [8, 100],
  largeAppendBytes: [1, 2000],
  ioCallBytes: [64, 2000],
  gapBytesMax: [0, 500],
  fileRecords: [1, 12],
  fileIndexBytes: [1, 300],
  viewStepRows: [1, 8],
  hintSliceBytes: [1, 40],
  runsMax: [1, 3],
  moveBytesMin: [1, 2000],
  moveBytesMax: [2000, 4000],
  syncPartBytesMin: [1, 1000],
}

/** Makes about half of the thresholds small, until the next call or the end of the test. */
export function thresholdsDrawnIn(t: Test): (seed: number) => void {
  t.teardown(() => void Object.assign(THRESHOLDS, USUAL))
  return (seed) => {
    const random = seededRandom(seed).fork()
    for (const name of Object.keys(SMALL) as (keyof typeof SMALL)[]) {
      const [min, max] = SMALL[name]
      THRESHOLDS[name] = random.chance(50) ? USUAL[name] : min + random.below(max - min + 1)
    }
  }
}
