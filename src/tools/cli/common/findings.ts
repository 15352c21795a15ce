// Prints the findings of `verify` and `backup verify`.

import type { Finding } from '../../../backup/snapshot/index.js'

export const findingJson = ({ part, facts, problem }: Finding): object => ({
  part,
  ok: problem === undefined,
  ...(problem === undefined ? facts : { problem }),
})

export function findingLine({ part, facts, problem }: Finding): string {
  const texts = Object.entries(facts).map(([name, value]) => `${name} ${value}`)
  return `${part}: ${problem ?? `ok (${texts.join(', ')})`}\n`
}
