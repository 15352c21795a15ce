// Decides exactly as etcd does whether permissions cover a range, even if a range is inverted (its end is before its
// key). With such ranges the answer depends on the shape of etcd's interval tree, and so on the order of the
// permissions. This file therefore builds the same tree: red-black, ordered by key and, since 3.7, by end
// (server/auth/range_perm_cache.go, pkg/adt/interval_tree.go).

import type { Key } from '../../base/index.ts'

/** The half-open range `[lo, hi)`. If `hi <= lo`, it is called inverted and contains no key. */
export interface PermissionRange {
  readonly lo: Key
  readonly hi: Key
}

const LEFT = 0
const RIGHT = 1
type Side = typeof LEFT | typeof RIGHT

class Node {
  readonly lo: Key
  readonly hi: Key
  /** Highest end in this subtree. */
  highest: Key
  parent: Node | undefined
  readonly children: [left: Node | undefined, right: Node | undefined] = [undefined, undefined]
  isRed = true

  constructor({ lo, hi }: PermissionRange, parent: Node | undefined) {
    this.lo = lo
    this.hi = hi
    this.highest = hi
    this.parent = parent
  }
}

export class RangeTree {
  #root: Node | undefined
  readonly #ordersEnds: boolean

  /** The order of `ranges` matters. `ordersEnds`: ranges with the same key are ordered by their ends. */
  constructor(ranges: readonly PermissionRange[], ordersEnds: boolean) {
    this.#ordersEnds = ordersEnds
    for (const range of ranges) this.#insert(range)
    noteHighest(this.#root)
  }

  /** Reports whether the ranges that overlap `asked` leave no gap, begin at or before its key, and reach its end. */
  covers(asked: PermissionRange): boolean {
    const [first, ...others] = overlapping(this.#root, asked)
    if (first === undefined || first.lo > asked.lo) return false
    let end = first.hi
    for (const { lo, hi } of others) {
      if (end < lo) return false
      if (end < hi) end = hi
    }
    return end >= asked.hi
  }

  #insert(range: PermissionRange): void {
    let parent: Node | undefined
    let side: Side = LEFT
    for (let next = this.#root; next !== undefined; next = next.children[side]) {
      parent = next
      side = range.lo < next.lo || (this.#ordersEnds && range.lo === next.lo && range.hi < next.hi) ? LEFT : RIGHT
    }
    const node = new Node(range, parent)
    if (parent === undefined) this.#root = node
    else parent.children[side] = node
    this.#balance(node)
  }

  /** Restores the red-black rules after an insertion: no red node has a red parent, and the root is black. */
  #balance(added: Node): void {
    let node = added
    for (let parent = node.parent; parent?.isRed === true; parent = node.parent) {
      const grandparent = parent.parent!
      const side = sideOf(parent)
      const uncle = grandparent.children[other(side)]
      grandparent.isRed = true
      if (uncle?.isRed === true) {
        parent.isRed = false
        uncle.isRed = false
        node = grandparent
        continue
      }
      const top = sideOf(node) === side ? parent : node
      if (top === node) this.#lift(node)
      this.#lift(top)
      top.isRed = false
      break
    }
    this.#root!.isRed = false
  }

  /** Rotates a node into the place of its parent, which becomes its child. */
  #lift(node: Node): void {
    const parent = node.parent!
    const side = sideOf(node)
    const moved = node.children[other(side)]
    const above = parent.parent
    if (above === undefined) this.#root = node
    else above.children[sideOf(parent)] = node
    node.parent = above
    node.children[other(side)] = parent
    parent.parent = node
    parent.children[side] = moved
    if (moved !== undefined) moved.parent = parent
  }
}

const other = (side: Side): Side => (side === LEFT ? RIGHT : LEFT)

const sideOf = (node: Node): Side => (node.parent!.children[LEFT] === node ? LEFT : RIGHT)

function noteHighest(node: Node | undefined): void {
  for (const child of node?.children ?? []) {
    noteHighest(child)
    if (child !== undefined && child.highest > node!.highest) node!.highest = child.highest
  }
}

/** Returns the ranges that overlap `asked`, in tree order. As in etcd, an inverted range makes it miss some. */
function overlapping(node: Node | undefined, asked: PermissionRange): PermissionRange[] {
  if (node === undefined) return []
  const [left, right] = node.children
  const place = compare(asked, node)
  if (place < 0) return overlapping(left, asked)
  if (place > 0 && compare({ lo: node.lo, hi: node.highest }, asked) !== 0) return []
  return [...overlapping(left, asked), ...(place === 0 ? [node] : []), ...overlapping(right, asked)]
}

/** Orders two ranges; overlapping ones are equal. For an inverted range, the order of the comparisons decides. */
function compare(a: PermissionRange, b: PermissionRange): number {
  if (a.lo < b.lo && a.hi <= b.lo) return -1
  return a.lo >= b.hi ? 1 : 0
}
