// Encrypts an archive. It wraps the directory or bucket store, so that their temporary files are encrypted too. Each
// file is encrypted with the first key of the key file, and names that key. Plain files are read as they are.
//
// A full snapshot has the format of storage/encryption/sealed-file.ts. In a log, the kind and payload of each record
// are encrypted, with the log's name and the record's time as associated data. The result is stored in a record of the
// kind `start`, so that releases without encryption report it as corrupt. They would silently skip a new kind.

import { concatBytes, equalBytes } from '../../base/index.ts'
import {
  Cipher,
  type SecretKey,
  isSealedFile,
  keyIdOf,
  openSealedFile,
  sealChunks,
} from '../../storage/encryption/index.ts'
import { isSealed } from '../../env/index.ts'
import { BboltCorrupt, type ByteSource, memorySource } from '../../storage/index.ts'
import { type LogItem, type ArchiveRecord, RecordKind, encodeRecord, isCorruption, readRecords } from './records.ts'
import type { ArchiveFile, ArchiveReader, ArchiveStore, ArchiveWriter } from './store.ts'

export class SealedStore implements ArchiveStore {
  readonly location: string
  readonly logAgeMaxMs: number
  readonly logBytesMax: number
  readonly aheadBytesMax: number
  readonly appendPauseMs: number
  /** Ids of the keys of everything that was read; undefined stands for plain data. */
  readonly keysMet = new Set<string | undefined>()
  readonly #store: ArchiveStore
  readonly #seals: boolean
  #keys: readonly SecretKey[]
  #cipher: Cipher

  /** Without keys it writes plain files, and refuses encrypted ones with KeyRefused. */
  constructor(store: ArchiveStore, keys: readonly SecretKey[]) {
    this.location = store.location
    this.logAgeMaxMs = store.logAgeMaxMs
    this.logBytesMax = store.logBytesMax
    this.aheadBytesMax = store.aheadBytesMax
    this.appendPauseMs = store.appendPauseMs
    this.#store = store
    this.#seals = keys.length > 0
    this.#keys = keys
    this.#cipher = new Cipher(keys)
  }

  /** Changes the keys for later records and snapshots, and for reading. Returns true if an earlier key is gone. */
  useKeys(keys: readonly SecretKey[]): boolean {
    const isAnyGone = this.#keys.some((old) => !keys.some(({ secret }) => equalBytes(secret, old.secret)))
    this.#keys = keys
    this.#cipher = new Cipher(keys)
    return isAnyGone
  }

  list(): Promise<readonly ArchiveFile[]> {
    return this.#store.list()
  }

  async open(name: string, bytesMax?: number): Promise<ArchiveReader> {
    const file = await this.#store.open(name, bytesMax)
    if (!name.endsWith('.db')) return { ...file, unseal: (item) => this.#unseal(name, item) }
    try {
      const content = (await isSealedFile(file)) ? await openSealedFile(file, this.#cipher) : undefined
      this.keysMet.add(content?.keyId)
      return { ...file, ...content }
    } catch (error) {
      // Report corruption from `read` and not from `open`, as for a plain snapshot.
      if (error instanceof BboltCorrupt) return { ...file, read: () => Promise.reject(error) }
      await file.close()
      throw error
    }
  }

  async create(name: string): Promise<ArchiveWriter> {
    const writer = await this.#store.create(name)
    if (!this.#seals) return writer
    // Ciphertext of a failed append. The retry must write identical bytes, so it does not encrypt again.
    let unwritten: Uint8Array | undefined
    return {
      append: async (bytes, isLast) => {
        unwritten ??= await this.#sealRecords(name, bytes)
        await writer.append(unwritten, isLast)
        unwritten = undefined
      },
      close: () => writer.close(),
    }
  }

  save(
    chunks: AsyncIterable<Uint8Array>,
    nameOf: (content: ByteSource) => Promise<string>,
    signal?: AbortSignal,
  ): Promise<string> {
    if (!this.#seals) return this.#store.save(chunks, nameOf, signal)
    const cipher = this.#cipher
    const nameOfSealed = async (stored: ByteSource): Promise<string> => nameOf(await openSealedFile(stored, cipher))
    return this.#store.save(sealChunks(chunks, cipher), nameOfSealed, signal)
  }

  remove(name: string): Promise<void> {
    return this.#store.remove(name)
  }

  async idle(): Promise<void> {
    await this.#store.idle?.()
  }

  close(): void {
    this.#store.close?.()
  }

  async #sealRecords(name: string, bytes: Uint8Array): Promise<Uint8Array> {
    const records: Uint8Array[] = []
    for await (const items of readRecords(memorySource(name, bytes))) {
      for (const { kind, timeMs, payload } of items as ArchiveRecord[]) {
        const sealed = this.#cipher.seal(concatBytes([Uint8Array.of(kind), payload]), contextOf(name, timeMs))
        records.push(encodeRecord(RecordKind.start, timeMs, sealed))
      }
    }
    return concatBytes(records)
  }

  #unseal(name: string, item: LogItem): LogItem {
    if (isCorruption(item)) return item
    const { kind, timeMs, payload, position } = item
    if (kind !== RecordKind.start || !isSealed(payload)) {
      this.keysMet.add(undefined)
      return item
    }
    const plain = this.#cipher.open(payload, contextOf(name, timeMs), `${this.location}/${name}`)
    if (plain === undefined) return { position, sizeBytes: payload.length, kind: undefined, isCut: false }
    this.keysMet.add(keyIdOf(payload))
    return { kind: plain[0]!, timeMs, payload: plain.subarray(1), position }
  }
}

const contextOf = (name: string, timeMs: number): Uint8Array => Buffer.from(`${name} ${timeMs}`)
