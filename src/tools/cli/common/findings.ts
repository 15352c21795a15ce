// Prints the findings of `verify` and `backup verify`.

import type { VerifyFinding } from '../../../backup/snapshot/index.ts'

export const findingJson = ({ part, facts, problem }: VerifyFinding): object => ({
  part,
  ok: problem === undefined,
  ...(problem === undefined ? facts : { problem }),
})

export function findingLine({ part, facts, problem }: VerifyFinding): string {
  const texts = Object.entries(facts).map(([name, value]) => `${name} ${value}`)
  return `${part}: ${problem ?? `ok (${texts.join(', ')})`}\n`
}
