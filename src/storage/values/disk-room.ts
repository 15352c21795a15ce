// Sizes the steps of the store's background work by the disk space that they may take.

import { DISK_USES } from '../../env/index.ts'

const { growth } = DISK_USES.upkeep

/** Thrown before a step of background work for which the disk has no room. The store stays usable. */
export class NoRoom extends Error {
  override readonly name = 'NoRoom'
  constructor(directory: string, why: string) {
    super(`not enough disk space in ${directory}: ${why}`)
  }
}

export interface UpkeepSpace {
  readonly freeBytes: number
  /** Bytes of rows that the next step may write. */
  readonly stepBytes: number
  /** Whether `stepBytes` is less than one value file. Dead space is then freed after each step. */
  readonly isTight: boolean
}

export class UpkeepSpaceMeter {
  readonly #directory: string
  readonly #fileBytes: number
  readonly #freeBytes: () => Promise<number>

  constructor(directory: string, fileBytes: number, freeBytes: () => Promise<number>) {
    this.#directory = directory
    this.#fileBytes = fileBytes
    this.#freeBytes = freeBytes
  }

  async measure(): Promise<UpkeepSpace> {
    const freeBytes = Math.max(0, await this.#freeBytes())
    const stepBytes = Math.floor(freeBytes / growth)
    return { freeBytes, stepBytes, isTight: stepBytes < this.#fileBytes }
  }

  /** @throws NoRoom unless a step may write `bytes` of rows */
  mustFitStep(space: UpkeepSpace, bytes: number): void {
    this.mustFit(space, bytes * growth)
  }

  /** @throws NoRoom unless `bytes` of files fit */
  mustFit(space: UpkeepSpace, bytes: number): void {
    if (this.fits(space, bytes)) return
    throw this.refusal(`the next step needs ${Math.ceil(bytes)} bytes, and ${space.freeBytes} are free`)
  }

  fits({ freeBytes }: UpkeepSpace, bytes: number): boolean {
    return freeBytes >= bytes
  }

  refusal(why: string): NoRoom {
    return new NoRoom(this.#directory, why)
  }
}
