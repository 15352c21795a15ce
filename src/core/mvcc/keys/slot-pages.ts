// Allocates fixed-size slots in pages of numbers, and frees a page with its last slot. Otherwise memory that once held
// revisions could never be reused for keys, or the other way round.

import { invariant } from '../../../base/index.ts'

const NO_SLOT = -1

export interface SlotPage {
  /** The first number of a free slot holds the next free one. */
  readonly numbers: Float64Array
}

/** Tracks the used and free slots of one page. */
class Occupancy {
  readonly number: number
  used = 0
  firstFree = NO_SLOT
  /** Slots from this one on were never used. */
  fresh = 0

  constructor(number: number) {
    this.number = number
  }
}

/** Pages by number. Several `SlotAllocator` may share them. */
export class PageTable<Page extends SlotPage> {
  /** Pages by number. A freed page is replaced by the placeholder `#none`. */
  readonly pages: Page[] = []
  readonly #none: Page
  readonly #pagesMax: number
  readonly #unused: number[] = []
  /** Size of the numbers of all pages. */
  bytes = 0

  constructor(none: Page, pagesMax: number) {
    this.#none = none
    this.#pagesMax = pagesMax
  }

  add(page: Page): number {
    const number = this.#unused.pop() ?? this.pages.length
    invariant(number < this.#pagesMax, 'too many pages in the key index')
    this.pages[number] = page
    this.bytes += page.numbers.byteLength
    return number
  }

  remove(number: number): void {
    this.bytes -= this.pages[number]!.numbers.byteLength
    this.pages[number] = this.#none
    this.#unused.push(number)
  }
}

export interface SlotPageLayout<Page> {
  readonly slotsPerPage: number
  readonly numbersPerSlot: number
  readonly newPage: () => Page
}

export class SlotAllocator<Page extends SlotPage> {
  /** Page of the slot that `take` returned last. */
  pageNumber = 0
  readonly #table: PageTable<Page>
  readonly #layout: SlotPageLayout<Page>
  readonly #occupancies = new Map<number, Occupancy>()
  /**
   * The page being filled. It is not freed when empty, or taking and freeing one slot would allocate a page each time.
   */
  #current: Occupancy | undefined
  /** Other pages with free slots. */
  readonly #roomy = new Set<Occupancy>()

  constructor(table: PageTable<Page>, layout: SlotPageLayout<Page>) {
    this.#table = table
    this.#layout = layout
  }

  /** Returns a free slot of the page `pageNumber`. Until the first `giveBack`, slots and pages ascend. */
  take(): number {
    let page = this.#current
    if (page === undefined || page.used === this.#layout.slotsPerPage) page = this.#current = this.#nextPage()
    this.pageNumber = page.number
    page.used++
    const slot = page.firstFree
    if (slot === NO_SLOT) return page.fresh++
    page.firstFree = this.#table.pages[page.number]!.numbers[slot * this.#layout.numbersPerSlot]!
    return slot
  }

  giveBack(pageNumber: number, slot: number): void {
    const page = this.#occupancies.get(pageNumber)!
    this.#table.pages[pageNumber]!.numbers[slot * this.#layout.numbersPerSlot] = page.firstFree
    page.firstFree = slot
    const wasFull = page.used-- === this.#layout.slotsPerPage
    if (page === this.#current) return
    if (wasFull) this.#roomy.add(page)
    if (page.used > 0) return
    this.#roomy.delete(page)
    this.#occupancies.delete(pageNumber)
    this.#table.remove(pageNumber)
  }

  #nextPage(): Occupancy {
    for (const page of this.#roomy) {
      this.#roomy.delete(page)
      return page
    }
    const page = new Occupancy(this.#table.add(this.#layout.newPage()))
    this.#occupancies.set(page.number, page)
    return page
  }
}
