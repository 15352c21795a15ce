// Size and free space of a file system, as this process can use them. The numbers of `statfs` need two corrections:
//
// - Blocks are counted in `f_frsize`, but Node.js 20 reports only `f_bsize`. They differ on virtiofs: 4 KiB and 1 MiB.
//   NFS, ZFS and CephFS really have large blocks, so `df` is asked once where the size is above a page.
// - ext4 keeps blocks for one user, usually root. They are free, but not among the available ones.

import { execFile } from 'node:child_process'
import { readFile, statfs } from 'node:fs/promises'
import { promisify } from 'node:util'

const PAGE_BYTES = 4096
const EXT_TYPE = 0xef53
const FUSE_TYPE = 0x65735546
const VIRTIOFS_BSIZE = 1024 * 1024
const DF_TIMEOUT_MS = 5000
/** Blocks that ext4 keeps even from root: 2 %, and at most 4096 (`ext4_set_resv_clusters` in Linux). */
const extOwnBlocks = (blocks: number): number => Math.min(Math.ceil(blocks / 50), 4096)

export type BlockCounts = Readonly<Record<'type' | 'bsize' | 'blocks' | 'bfree' | 'bavail', number>>

export interface SpaceSources {
  statfs(path: string): Promise<BlockCounts>
  /** Returns the output of `df -Pk`. */
  df(path: string): Promise<string>
  readText(path: string): Promise<string>
  readonly uid: number | undefined
}

const SYSTEM: SpaceSources = {
  statfs: (path) => statfs(path),
  df: async (path) => (await promisify(execFile)('df', ['-Pk', '--', path], { timeout: DF_TIMEOUT_MS })).stdout,
  readText: (path) => readFile(path, 'utf8'),
  uid: process.geteuid?.(),
}

export class FileSystemSpace {
  readonly #sources: SpaceSources
  /**
   * Caches each mount's real block size, and whether this process may use its reserved blocks. The key is the device,
   * the type and the reported block size.
   */
  readonly #facts = new Map<string, Promise<readonly [blockBytes: number, ownsKeptBlocks: boolean]>>()

  constructor(sources = SYSTEM) {
    this.#sources = sources
  }

  async measure(path: string, device: number): Promise<{ totalBytes: number; freeBytes: number }> {
    const counts = await this.#sources.statfs(path)
    const { type, bsize, blocks, bfree, bavail } = counts
    const name = `${device} ${type} ${bsize}`
    const facts =
      this.#facts.get(name) ??
      Promise.all([this.#blockBytes(path, counts), type === EXT_TYPE && this.#ownsKeptBlocks(device)])
    this.#facts.set(name, facts)
    const [blockBytes, ownsKeptBlocks] = await facts
    const usable = ownsKeptBlocks ? Math.max(bavail, bfree - extOwnBlocks(blocks)) : bavail
    return { totalBytes: blocks * blockBytes, freeBytes: usable * blockBytes }
  }

  async #blockBytes(path: string, { type, bsize, blocks }: BlockCounts): Promise<number> {
    if (bsize <= PAGE_BYTES || blocks === 0) return bsize
    const output = await this.#sources.df(path).catch(() => '')
    const totalKib = Number(/\s(\d+)\s+\d+\s+-?\d+\s+\d+%\s/.exec(output)?.[1] ?? 0)
    // Round the ratio to a power of two: the size of a storage pool may change between `statfs` and `df`.
    if (totalKib > 0) return Math.min(bsize, bsize * 2 ** Math.round(Math.log2((1024 * totalKib) / blocks / bsize)))
    return type === FUSE_TYPE && bsize === VIRTIOFS_BSIZE ? PAGE_BYTES : bsize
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
