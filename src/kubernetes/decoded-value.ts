// A decoded object, and the bounds on decoding one.

/** A decoded value. Integers are `bigint`. Mappings are `Map`s, so that a key such as `__proto__` is not special. */
export type DecodedValue = null | boolean | bigint | number | string | DecodedValue[] | Mapping
export type Mapping = Map<string, DecodedValue>

/** Maximum nesting of an object. The schemas of the largest custom resources are about 50 levels deep. */
const DEPTH_MAX = 200
/** Maximum number of values in an object. For a larger or deeper object, a short note is shown instead. */
const NODES_MAX = 500_000

/** An object exceeds a bound on its depth or its size. */
export class TooComplex extends Error {
  override readonly name = 'TooComplex'
}

/** Counts the nodes of one object. */
export class DecodeBudget {
  #nodes = 0

  /** @throws TooComplex */
  spend(depth: number): void {
    if (depth > DEPTH_MAX || ++this.#nodes > NODES_MAX) throw new TooComplex()
  }
}
