// Reveals references to reused memory that outlive their loan. Each lender calls `poison?.(bytes)` when a loan ends.

const POISON = 0xdb

/** Overwrites `bytes[start, end)`. Undefined outside tests, where a call does not even evaluate its arguments. */
export let poison: ((bytes: Uint8Array, start?: number, end?: number) => void) | undefined

/** For tests. No bundle contains it. */
export function startPoisoning(): void {
  poison = (bytes, start, end) => void Uint8Array.prototype.fill.call(bytes, POISON, start, end)
}
