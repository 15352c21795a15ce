// A decoded object, and the bounds on decoding one.

/** Integers are `bigint` and other numbers `number`. Mappings are `Map`, so that no name of a user's is special. */
export type Tree = null | boolean | bigint | number | string | Tree[] | Mapping
export type Mapping = Map<string, Tree>

/** The schemas of the largest custom resources are about 50 levels deep. */
const DEPTH_MAX = 200
/** Maximum of values in an object. A remark replaces a larger or deeper one. */
const NODES_MAX = 500_000

/** An object exceeds a bound on its depth or its size. */
export class TooComplex extends Error {
  override readonly name = 'TooComplex'
}

/** Counts the nodes of one object. */
export class Budget {
  #nodes = 0

  /** @throws TooComplex */
  spend(depth: number): void {
    if (depth > DEPTH_MAX || ++this.#nodes > NODES_MAX) throw new TooComplex()
  }
}
