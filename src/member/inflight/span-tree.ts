// Finds the items whose spans overlap a given one. It is a treap, ordered by the start of the span and then by age, in
// which each node knows the highest end below it.

/** The strings from `lo` up to, but without, `hi`. */
export interface Span {
  readonly lo: string
  readonly hi: string
}

/** A lower id is older. */
interface Aged {
  readonly id: bigint
}

interface Node<T> {
  readonly span: Span
  readonly item: T
  readonly priority: number
  left: Tree<T>
  right: Tree<T>
  highest: Span
}
type Tree<T> = Node<T> | undefined

/** Maximum of nodes that `find` visits for one span before it gives up. */
export const VISITS_MAX = 256

export class SpanTree<T extends Aged> {
  #root: Tree<T>
  /** State of the xorshift generator of priorities. */
  #priority: number

  /** `seed` must be unknown to clients, who could otherwise choose keys that make the tree a list. */
  constructor(seed: number) {
    this.#priority = seed | 1
  }

  /** `item` is newer than all others, and its spans start at different strings. */
  add(item: T, spans: readonly Span[]): void {
    for (const span of spans) {
      this.#priority ^= this.#priority << 13
      this.#priority ^= this.#priority >>> 17
      const priority = (this.#priority ^= this.#priority << 5)
      const node = { span, item, priority, left: undefined, right: undefined, highest: span }
      this.#root = insert(this.#root, node)
    }
  }

  /** `spans` are the objects with which the item was added. */
  delete(item: T, spans: readonly Span[]): void {
    for (const span of spans) this.#root = remove(this.#root!, span, item)
  }

  /** Returns the items that overlap one of `spans`; undefined if that takes more than `VISITS_MAX` nodes. */
  find(spans: readonly Span[]): T[] | undefined {
    const found = new Set<T>()
    for (const span of spans) {
      let visits = 0
      const visit = (node: Tree<T>): void => {
        if (node === undefined || node.highest.hi <= span.lo || ++visits > VISITS_MAX) return
        visit(node.left)
        if (node.span.lo >= span.hi) return
        if (node.span.hi > span.lo) found.add(node.item)
        visit(node.right)
      }
      visit(this.#root)
      if (visits > VISITS_MAX) return undefined
    }
    return [...found]
  }
}

const higherOf = (a: Span, b: Span | undefined): Span => (b !== undefined && b.hi > a.hi ? b : a)

/** Sets the children of a node, and returns it. */
function link<T extends Aged>(node: Node<T>, left: Tree<T>, right: Tree<T>): Node<T> {
  node.left = left
  node.right = right
  node.highest = higherOf(higherOf(node.span, left?.highest), right?.highest)
  return node
}

/** Comparing strings takes most of the time, so this and `remove` update only what can have changed. */
function insert<T extends Aged>(root: Tree<T>, node: Node<T>): Node<T> {
  if (root === undefined) return node
  const isLeft = node.span.lo < root.span.lo
  const child = isLeft ? (root.left = insert(root.left, node)) : (root.right = insert(root.right, node))
  if (child.priority <= root.priority) {
    if (child.highest === node.span) root.highest = higherOf(root.highest, node.span)
    return root
  }
  if (isLeft) return link(child, child.left, link(root, child.right, root.right))
  return link(child, link(root, root.left, child.left), child.right)
}

function remove<T extends Aged>(root: Node<T>, span: Span, item: T): Tree<T> {
  if (root.span === span && root.item === item) return join(root.left, root.right)
  const isLeft = item.id < root.item.id ? span.lo <= root.span.lo : span.lo < root.span.lo
  if (isLeft) root.left = remove(root.left!, span, item)
  else root.right = remove(root.right!, span, item)
  if (root.highest === span) return link(root, root.left, root.right)
  return root
}

function join<T extends Aged>(left: Tree<T>, right: Tree<T>): Tree<T> {
  if (left === undefined || right === undefined) return left ?? right
  if (left.priority > right.priority) return link(left, left.left, join(left.right, right))
  return link(right, join(left, right.left), right.right)
}
