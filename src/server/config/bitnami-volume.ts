// Bitnami's image of etcd stores its data in /bitnami/etcd/data, so files for that image mount a volume there and name
// no data directory. etcd's default is in the working directory, where the data would be lost with the container.

import { type DeferredLogLine, line } from './outcome.ts'
import type { Settings } from './settings.ts'

const DATA_DIR = '/bitnami/etcd/data'
const MOUNT_POINTS = ['/bitnami', '/bitnami/etcd', DATA_DIR]

export interface MachineFiles {
  readonly mountPoints: () => readonly string[]
  readonly exists: (path: string) => boolean
}

/** Makes a volume at Bitnami's path the default data directory. Returns an error if that would leave data behind. */
export function useBitnamiVolume(
  settings: Settings,
  files: MachineFiles,
  lines: DeferredLogLine[],
): string | undefined {
  if (settings.get('data-dir') !== '' || !files.mountPoints().some((point) => MOUNT_POINTS.includes(point)))
    return undefined
  const usual = `${settings.get('name')}.etcd`
  if (files.exists(`${usual}/member`)) {
    return (
      `the data is in ${usual} of the working directory, outside the volume at ${DATA_DIR}: move it there, ` +
      'or choose one of the two with --data-dir or ETCD_DATA_DIR'
    )
  }
  settings.replace('data-dir', DATA_DIR)
  lines.push(line('info', "'data-dir' was empty; using the volume of Bitnami's image", { 'data-dir': DATA_DIR }))
  return undefined
}
