// A disk in memory that loses unsynced data. After `crash(random)` it has one of the states that a real disk could
// have:
//
//   data        each 512-byte sector of a file holds what it held at the last sync, or after any later write to it;
//               sectors are independent, so any part of a long write may be kept
//   size        as of the last sync, or after any later change; unwritten parts read as zeros
//   names       creations, renames and removals in a directory since its last sync are kept or undone; those of the
//               same name in order
//
// `failAt` makes one operation throw. `crashAt` lets operations up to it happen, and everything from it on throw
// `SimCrashed`; the operation itself may be half done. Locks belong to a process: `crash` frees them.
//
// With `capacityBytes`, written blocks take space and holes do not. A write that does not fit writes its first blocks,
// and fails with ENOSPC.

import { FileLocked, type FileHandle, type FileLock, type FileSystem, type Random } from '#src/env/index.ts'
import type { Directories } from '#src/host/index.ts'

export class SimCrashed extends Error {
  override readonly name = 'SimCrashed'
}

/** Returns whether an error is a simulated crash, or was caused by one. */
export const isSimCrash = (error: unknown): boolean =>
  error instanceof SimCrashed || (error instanceof Error && error.cause instanceof SimCrashed)

/** Resolves with true if `work` completes, and with false if a simulated crash stops it. */
export const untilCrash = (work: Promise<unknown>): Promise<boolean> =>
  work.then(
    () => true,
    (error: unknown) => {
      if (isSimCrash(error)) return false
      throw error
    },
  )

const SECTOR = 512
const BLOCK = 1024

/** The sectors `[first, end)` as they were before a change. Those beyond `before` held zeros. */
interface Undo {
  readonly first: number
  readonly end: number
  readonly before: Uint8Array
}

/** Most bytes of a log are preallocated zeros. A file does not store those at its end, so that nothing copies them. */
class SimFile {
  size = 0
  /** Number of blocks that take space. */
  usedBlocks = 0
  /** The first bytes; the others are zeros. Invariant: so is the memory beyond this view. */
  #stored = new Uint8Array(0)
  /** Size at the last sync, and every size since. */
  #durableSize = 0
  #sizes: number[] = []
  /** Changes that are not durable, oldest first. */
  #undo: Undo[] = []
  /** Whether each block takes space. */
  readonly #isUsed: boolean[] = []

  /** Returns all bytes, without a copy. */
  content(): Uint8Array {
    this.#storeUpTo(this.size)
    return this.#stored
  }

  read(position: number, length: number): Uint8Array {
    const bytes = new Uint8Array(Math.max(0, Math.min(length, this.size - position)))
    bytes.set(this.#stored.subarray(position, position + length))
    return bytes
  }

  readInto(target: Uint8Array, position: number): number {
    const length = Math.max(0, Math.min(target.length, this.size - position))
    const stored = this.#stored.subarray(position, position + length)
    target.fill(0, stored.length, length).set(stored)
    return length
  }

  /** Returns the blocks that a write would add. */
  newBlocks(position: number, length: number): number[] {
    const added: number[] = []
    for (let block = Math.floor(position / BLOCK); block * BLOCK < position + length; block++) {
      if (length > 0 && this.#isUsed[block] !== true) added.push(block)
    }
    return added
  }

  /** Replaces the content durably. */
  replace(bytes: Uint8Array): void {
    this.#stored = new Uint8Array(bytes)
    this.#setSize(bytes.length)
    this.sync()
  }

  resize(size: number): void {
    // The part that is cut off reads as zeros if the size grows again.
    this.#remember(Math.min(size, this.size), this.size)
    this.#setSize(size)
    this.#sizes.push(size)
  }

  write(data: Uint8Array, position: number): void {
    if (data.length === 0) return
    const end = position + data.length
    if (end > this.size) this.resize(end)
    for (const block of this.newBlocks(position, data.length)) {
      this.#isUsed[block] = true
      this.usedBlocks++
    }
    this.#remember(position, end)
    this.#store(data, position)
  }

  sync(): void {
    this.#durableSize = this.size
    this.#undo = []
    this.#sizes = []
  }

  /** Makes only `[start, end)` durable, and the size if it must grow to hold that. */
  syncRange(start: number, end: number): void {
    this.#durableSize = Math.max(this.#durableSize, end)
    this.#sizes = this.#sizes.filter((size) => size >= end)
    const [from, to] = [Math.floor(start / SECTOR), Math.ceil(end / SECTOR)]
    this.#undo = this.#undo.flatMap(({ first, end, before }) => [
      ...(first < from ? [{ first, end: Math.min(end, from), before }] : []),
      ...(end > to
        ? [{ first: Math.max(first, to), end, before: before.subarray(Math.max(0, to - first) * SECTOR) }]
        : []),
    ])
  }

  crash(random: Random): void {
    const sectorOf = (bytes: Uint8Array, n: number): Uint8Array => bytes.subarray(n * SECTOR, (n + 1) * SECTOR)
    const states = new Map<number, Uint8Array[]>()
    for (const { first, end, before } of this.#undo)
      for (let sector = first; sector < end; sector++)
        states.set(sector, [...(states.get(sector) ?? []), sectorOf(before, sector - first)])
    for (const [sector, earlier] of states) earlier.push(sectorOf(this.#stored, sector).slice(), earlier.shift()!)
    const sizes = [this.#durableSize, ...this.#sizes]
    this.#setSize(sizes[random.below(sizes.length)]!)
    for (const [sector, all] of states) {
      const start = sector * SECTOR
      this.#stored.fill(0, start, start + SECTOR)
      this.#store(all[random.below(all.length)]!.subarray(0, Math.max(0, this.size - start)), start)
    }
    this.sync()
  }

  /** Saves the sectors of `[start, end)`, which are about to change. */
  #remember(start: number, end: number): void {
    const [first, last] = [Math.floor(start / SECTOR), Math.ceil(end / SECTOR)]
    if (first < last) this.#undo.push({ first, end: last, before: this.#stored.slice(first * SECTOR, last * SECTOR) })
  }

  #store(data: Uint8Array, position: number): void {
    const kept = withoutLastZeros(data, Math.max(0, this.#stored.length - position))
    if (kept.length === 0) return
    this.#storeUpTo(position + kept.length)
    this.#stored.set(kept, position)
  }

  #storeUpTo(end: number): void {
    const stored = this.#stored
    if (end <= stored.length) return
    const fits = end <= stored.buffer.byteLength
    this.#stored = new Uint8Array(fits ? stored.buffer : new ArrayBuffer(Math.max(end, 2 * stored.length)), 0, end)
    if (!fits) this.#stored.set(stored)
  }

  #setSize(size: number): void {
    this.size = size
    if (size < this.#stored.length) this.#stored = this.#stored.fill(0, size).subarray(0, size)
    while (this.#isUsed.length > Math.ceil(size / BLOCK)) if (this.#isUsed.pop() === true) this.usedBlocks--
  }
}

const ZEROS = Buffer.alloc(16 * 1024)

/** Drops most of the zeros at the end of `data`, but keeps `lengthMin` bytes. */
function withoutLastZeros(data: Uint8Array, lengthMin: number): Uint8Array {
  let end = data.length
  while (end > lengthMin && data[end - 1] === 0) {
    const start = Math.max(lengthMin, end - ZEROS.length)
    if (ZEROS.compare(data, start, end, 0, end - start) !== 0) break
    end = start
  }
  return data.subarray(0, end)
}

/**
 * A name that moves from one directory to another: a change in both, which file systems with a journal keep or lose
 * together. A sync of either directory makes it durable.
 */
interface Move {
  isKept: boolean | undefined
}

class SimDirectory {
  names = new Map<string, SimNode>()
  durable = new Map<string, SimNode>()
  /** Changes since the last sync; each is atomic. */
  changes: { readonly names: ReadonlyMap<string, SimNode | undefined>; readonly move: Move | undefined }[] = []

  change(names: ReadonlyMap<string, SimNode | undefined>, move?: Move): void {
    apply(this.names, names)
    this.changes.push({ names, move })
  }

  sync(): void {
    this.durable = new Map(this.names)
    for (const { move } of this.changes) if (move !== undefined) move.isKept = true
    this.changes = []
  }

  crash(random: Random): void {
    this.names = new Map(this.durable)
    const undone = new Set<string>()
    for (const { names: change, move } of this.changes) {
      const names = [...change.keys()]
      // Once a change of a name was undone, later ones of that name are undone too.
      const isKept = move?.isKept ?? (random.below(2) === 1 && !names.some((name) => undone.has(name)))
      if (move !== undefined) move.isKept = isKept
      if (isKept) apply(this.names, change)
      else for (const name of names) undone.add(name)
    }
    this.changes = []
    this.sync()
  }
}

type SimNode = SimFile | SimDirectory

const apply = (names: Map<string, SimNode>, change: ReadonlyMap<string, SimNode | undefined>): void => {
  for (const [name, node] of change) {
    if (node === undefined) names.delete(name)
    else names.set(name, node)
  }
}

export interface SimFileSystemOptions {
  readonly random: Random
  /** Number of the operation (from 1) that throws an error once. */
  readonly failAt?: number
  /** Number of the operation from which on all that need space fail with ENOSPC. */
  readonly fullAt?: number
  /** Receives the number of each operation that needs space. */
  readonly onSpaceNeeded?: (operation: number) => void
  /** Number of the operation at which the machine stops. */
  readonly crashAt?: number
}

export class SimFileSystem implements FileSystem {
  /** Number of operations so far that change or sync data. */
  operations = 0
  openHandles = 0
  capacityBytes = Infinity
  /** Number of writes of data so far, and of the one before which another program takes all free space. */
  writes = 0
  fillAtWrite = Infinity
  /** Space that other programs have taken. */
  #foreignBytes = 0
  #options: SimFileSystemOptions
  readonly #root = new SimDirectory()
  readonly #locks = new Set<SimNode>()
  /** Rises with each crash: handles of an earlier process throw. */
  #life = 0
  #stopped = false

  constructor(options: SimFileSystemOptions) {
    this.#options = options
  }

  get locks(): number {
    return this.#locks.size
  }

  get usedBytes(): number {
    return blocksOf(this.#root) * BLOCK
  }

  get freeBytes(): number {
    if (this.capacityBytes === Infinity) return Infinity
    return Math.max(0, this.capacityBytes - this.#foreignBytes - this.usedBytes)
  }

  /** Another program takes the free space, except `leftBytes`. */
  fill(leftBytes = 0): void {
    this.#foreignBytes += Math.max(0, this.freeBytes - leftBytes)
  }

  /** The other programs give their space back. */
  unfill(): void {
    this.#foreignBytes = 0
  }

  /** Directory checks for this disk. Every directory counts as missing, so a start creates it. */
  readonly directories: Directories = {
    inspect: async () => ({ kind: 'missing' }),
    probe: async () => undefined,
    closeToOthers: async () => undefined,
    hold: async (path) => {
      const node = this.#find(path)
      return (
        node && {
          isInPlace: async (at = path) => this.#find(at) === node,
          lock: () => undefined,
          close: async () => undefined,
        }
      )
    },
    freeBytes: async () => this.freeBytes,
    disk: async (path) => {
      const node = this.#find(path)
      const fileBytes = node instanceof SimFile ? node.size : 0
      return { device: 1, totalBytes: this.capacityBytes, freeBytes: this.freeBytes, fileBytes }
    },
    files: async function* (this: SimFileSystem, dir: string) {
      for (const [path, file] of filesOf(this.#find(dir))) yield { path, bytes: file.usedBlocks * BLOCK }
    }.bind(this),
  }

  /** Loses unsynced data at random, and restarts the machine. */
  crash(options: SimFileSystemOptions): void {
    const visit = (directory: SimDirectory): void => {
      directory.crash(options.random)
      for (const node of directory.names.values()) {
        if (node instanceof SimDirectory) visit(node)
        else node.crash(options.random)
      }
    }
    visit(this.#root)
    this.#options = options
    this.endProcess()
  }

  /** Ends the process that uses the disk. Unsynced data stays in the system's cache. */
  endProcess(): void {
    this.#locks.clear()
    this.#life++
    this.#stopped = false
    this.operations = 0
    this.openHandles = 0
  }

  /** Returns the live content, for tests that corrupt files. */
  content(path: string): Uint8Array {
    return this.#file(path).content()
  }

  replace(path: string, bytes: Uint8Array): void {
    this.#file(path).replace(bytes)
  }

  async makeDirectory(path: string): Promise<void> {
    await this.#operation()
    let at = this.#root
    for (const part of parts(path)) {
      let next = at.names.get(part)
      if (next === undefined) {
        next = new SimDirectory()
        at.change(new Map([[part, next]]))
        at.sync()
      }
      if (!(next instanceof SimDirectory)) throw failure('ENOTDIR', path)
      at = next
    }
  }

  async list(path: string): Promise<string[]> {
    await this.#turn()
    const node = this.#find(path)
    if (node instanceof SimFile) throw failure('ENOTDIR', path)
    return node instanceof SimDirectory ? [...node.names.keys()].sort() : []
  }

  async exists(path: string): Promise<boolean> {
    await this.#turn()
    return this.#find(path) !== undefined
  }

  async readFile(path: string): Promise<Uint8Array> {
    await this.#turn()
    return this.#file(path).read(0, Infinity)
  }

  readOperatorFile(path: string): Promise<Uint8Array> {
    return this.readFile(path)
  }

  async open(path: string, how: 'create' | 'edit' | 'read'): Promise<FileHandle> {
    if (how === 'create') {
      await this.#operation(undefined, true)
      const { directory, name } = this.#parent(path)
      if (directory.names.has(name)) throw failure('EEXIST', path)
      directory.change(new Map([[name, new SimFile()]]))
    } else await this.#turn()
    const file = this.#file(path)
    this.openHandles++
    return this.#handle(file)
  }

  touchNow(path: string): void {
    const { directory, name } = this.#parent(path)
    if (!directory.names.has(name)) directory.change(new Map([[name, new SimFile()]]))
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#operation()
    const source = this.#parent(from)
    const target = this.#parent(to)
    const node = source.directory.names.get(source.name)
    if (node === undefined) throw failure('ENOENT', from)
    const replaced = target.directory.names.get(target.name)
    if (replaced instanceof SimDirectory && replaced.names.size > 0) throw failure('ENOTEMPTY', to)
    if (source.directory !== target.directory) {
      const move: Move = { isKept: undefined }
      source.directory.change(new Map([[source.name, undefined]]), move)
      target.directory.change(new Map([[target.name, node]]), move)
      return
    }
    source.directory.change(
      new Map([
        [source.name, undefined],
        [target.name, node],
      ]),
    )
  }

  async remove(path: string): Promise<void> {
    await this.#operation()
    if (this.#find(path) === undefined) return
    const { directory, name } = this.#parent(path)
    directory.change(new Map([[name, undefined]]))
  }

  removeTree(path: string): Promise<void> {
    return this.remove(path)
  }

  async copy(from: string, to: string): Promise<void> {
    await this.#operation(undefined, true)
    const copy = new SimFile()
    this.#write(copy, this.#file(from).content(), 0)
    copy.sync()
    const { directory, name } = this.#parent(to)
    directory.change(new Map([[name, copy]]))
  }

  async syncDirectory(path: string): Promise<void> {
    await this.#operation()
    const node = this.#find(path)
    if (!(node instanceof SimDirectory)) throw failure('ENOENT', path)
    node.sync()
  }

  async lock(path: string): Promise<FileLock> {
    await this.#turn()
    const node = this.#find(path)
    if (node === undefined) throw failure('ENOENT', path)
    if (this.#locks.has(node)) throw new FileLocked(path)
    this.#locks.add(node)
    const life = this.#life
    return {
      release: async () => {
        if (life === this.#life) this.#locks.delete(node)
      },
    }
  }

  #handle(file: SimFile): FileHandle {
    const life = this.#life
    let open = true
    const use = (): void => {
      if (life !== this.#life) throw new SimCrashed('a handle of an earlier life')
      if (!open) throw failure('EBADF', 'handle')
    }
    /** At a crash the disk may already have taken some sectors of the write. */
    const half = (bytes: Uint8Array, position: number) => (): void => {
      file.write(bytes, position)
    }
    return {
      write: async (bytes, position) => {
        use()
        await this.#operation(half(bytes, position), bytes.length > 0)
        this.#write(file, bytes, position)
      },
      writeDurably: async (bytes, position) => {
        use()
        await this.#operation(half(bytes, position), bytes.length > 0)
        this.#write(file, bytes, position)
        if (bytes.length > 0) file.syncRange(position, position + bytes.length)
      },
      read: async (position, length) => {
        use()
        await this.#turn()
        return file.read(position, length)
      },
      readNow: (target, position) => {
        use()
        return file.readInto(target, position)
      },
      syncData: async () => {
        use()
        await this.#operation()
        file.sync()
      },
      truncate: async (sizeBytes) => {
        use()
        await this.#operation(() => {
          file.resize(sizeBytes)
        })
        file.resize(sizeBytes)
      },
      preallocate: async (sizeBytes) => {
        use()
        await this.#operation()
        if (file.size < sizeBytes) file.resize(sizeBytes)
      },
      sizeBytes: async () => {
        use()
        await this.#turn()
        return file.size
      },
      linkCount: async () => {
        use()
        await this.#turn()
        return linksTo(file, this.#root)
      },
      close: async () => {
        if (open && life === this.#life) this.openHandles--
        open = false
      },
    }
  }

  #write(file: SimFile, bytes: Uint8Array, position: number): void {
    if (++this.writes === this.fillAtWrite) this.fill()
    const added = file.newBlocks(position, bytes.length)
    const refused = added.length === 0 ? undefined : added[Math.floor(this.freeBytes / BLOCK)]
    if (refused === undefined) return file.write(bytes, position)
    file.write(bytes.subarray(0, Math.max(0, refused * BLOCK - position)), position)
    throw failure('ENOSPC', `write ${this.writes}`)
  }

  /**
   * Counts one operation, and throws where it should fail or the machine should stop. Completes in a later turn, like a
   * disk.
   */
  async #operation(half?: () => void, needsSpace = false): Promise<void> {
    const life = this.#life
    const number = ++this.operations
    const { failAt, fullAt = Infinity, crashAt, random } = this.#options
    if (!this.#stopped && number === crashAt) {
      this.#stopped = true
      if (random.below(2) === 0) half?.()
    }
    if (this.#stopped) throw new SimCrashed(`operation ${number}`)
    if (needsSpace) this.#options.onSpaceNeeded?.(number)
    if (needsSpace && number >= fullAt) throw failure('ENOSPC', `operation ${number}`)
    if (number === failAt) {
      if (random.below(2) === 0) half?.()
      throw failure('EIO', `operation ${number}`)
    }
    await this.#turn()
    if (life !== this.#life) throw new SimCrashed('an operation of an earlier life')
  }

  async #turn(): Promise<void> {
    if (this.#stopped) throw new SimCrashed('the machine has stopped')
    await Promise.resolve()
    await Promise.resolve()
  }

  #find(path: string): SimNode | undefined {
    let at: SimNode | undefined = this.#root
    for (const part of parts(path)) at = at instanceof SimDirectory ? at.names.get(part) : undefined
    return at
  }

  #file(path: string): SimFile {
    const node = this.#find(path)
    if (!(node instanceof SimFile)) throw failure('ENOENT', path)
    return node
  }

  #parent(path: string): { directory: SimDirectory; name: string } {
    const all = parts(path)
    const name = all.pop() ?? ''
    const directory = this.#find(all.join('/'))
    if (!(directory instanceof SimDirectory)) throw failure('ENOENT', path)
    return { directory, name }
  }
}

const linksTo = (file: SimFile, node: SimNode): number =>
  node instanceof SimFile
    ? Number(node === file)
    : [...node.names.values()].reduce((sum, child) => sum + linksTo(file, child), 0)

function blocksOf(node: SimNode): number {
  if (node instanceof SimFile) return node.usedBlocks
  let blocks = 0
  for (const child of node.names.values()) blocks += blocksOf(child)
  return blocks
}

/** Returns the files below a directory by their relative paths. */
function filesOf(node: SimNode | undefined, prefix = '', files = new Map<string, SimFile>()): Map<string, SimFile> {
  for (const [name, child] of node instanceof SimDirectory ? node.names : []) {
    if (child instanceof SimFile) files.set(prefix + name, child)
    else filesOf(child, `${prefix}${name}/`, files)
  }
  return files
}

const parts = (path: string): string[] => path.split(/[/\\]/).filter((part) => part !== '')

const failure = (code: string, path: string): Error => Object.assign(new Error(`${code}: ${path}`), { code })
