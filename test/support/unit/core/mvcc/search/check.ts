// The assertion of the search. Those of tap cost more than a step.

export function check(ok: boolean, what: string): asserts ok {
  if (!ok) throw new Error(what)
}
