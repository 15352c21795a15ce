// Reports the problem `disk-low` for each disk that is nearly full, before writes are refused.

import { type MemberProblem, bytesText, memberProblem } from '../../api/status/index.ts'
import type { DiskSpace } from './disk-space.ts'

export const lowDiskProblems = (space: DiskSpace | undefined): MemberProblem[] =>
  (space?.disks ?? [])
    .filter(({ isTight }) => isTight)
    .map((disk) => {
      const flag = disk === space?.data ? '--data-dir' : '--wal-dir'
      const room = bytesText(Math.max(0, disk.headroomBytes))
      return memberProblem('disk-low', `the disk of ${flag} has ${room} left for new data; free space or enlarge it`)
    })
