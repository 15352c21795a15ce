// Size and free space of a file system, as this process can use them. ext4 keeps blocks for one user, usually root.
// They are free, but `statfs` does not count them among the available ones.

import { readFile, statfs } from 'node:fs/promises'

const EXT_TYPE = 0xef53
/** Blocks that ext4 keeps even from root: 2 %, and at most 4096 (`ext4_set_resv_clusters` in Linux). */
const extOwnBlocks = (blocks: number): number => Math.min(Math.ceil(blocks / 50), 4096)

/** The counts are in units of `frsize`. On virtiofs, `bsize` would make a full disk look 256 times as large. */
export type BlockCounts = Readonly<Record<'type' | 'frsize' | 'blocks' | 'bfree' | 'bavail', number>>

export interface SpaceSources {
  statfs(path: string): Promise<BlockCounts>
  readText(path: string): Promise<string>
  readonly uid: number | undefined
}

const SYSTEM: SpaceSources = {
  statfs: (path) => statfs(path),
  readText: (path) => readFile(path, 'utf8'),
  uid: process.geteuid?.(),
}

export class FileSystemSpace {
  readonly #sources: SpaceSources
  /** Caches `#ownsKeptBlocks` by device. */
  readonly #ownership = new Map<number, Promise<boolean>>()

  constructor(sources = SYSTEM) {
    this.#sources = sources
  }

  async measure(path: string, device: number): Promise<{ totalBytes: number; freeBytes: number }> {
    const { type, frsize, blocks, bfree, bavail } = await this.#sources.statfs(path)
    const ownsKeptBlocks =
      type === EXT_TYPE && (await this.#ownership.getOrInsertComputed(device, () => this.#ownsKeptBlocks(device)))
    const usable = ownsKeptBlocks ? Math.max(bavail, bfree - extOwnBlocks(blocks)) : bavail
    return { totalBytes: blocks * frsize, freeBytes: usable * frsize }
  }

  /**
   * Tells whether this process may use the blocks that ext4 reserves for one user. Always false in a user namespace,
   * whose root is not root to the file system.
   */
  async #ownsKeptBlocks(device: number): Promise<boolean> {
    const read = (name: string): Promise<string> => this.#sources.readText(`/proc/self/${name}`).catch(() => '')
    if (!/^\s*0\s+0\s+4294967295\s*$/.test(await read('uid_map'))) return false
    const numbers = `${(device >>> 8) & 0xfff}:${(device & 0xff) | ((device >>> 12) & 0xfff00)}`
    const mount = (await read('mountinfo')).split('\n').find((line) => line.split(' ')[2] === numbers)
    return mount !== undefined && Number(/[ ,]resuid=(\d+)/.exec(mount)?.[1] ?? 0) === this.#sources.uid
  }
}
