// Fuzzes the rules of src/trust with signed mutants, and compares the verdicts with those of Go's crypto/x509.

import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import t from 'tap'
import { WELL_FORMEDNESS_RULES, PATH_RULES } from '#src/trust/rules.ts'
import { TrustedCas } from '#src/trust/verify.ts'
import { hasFixedSeeds, seedsToRun } from '#support/base.ts'
import { missing, mustFindTool, repositoryRoot } from '../../support/repository.ts'
import { type Mutant, mutantOf } from './mutants.ts'

/** Rules that refuse some chains that Go admits. Each says so in rules.ts. */
const STRICTER = ['no policy rules', 'form of times', 'form of URIs', 'form of domain constraints']
const ADMITTED = 'admitted'
/** No handshake gets further with such a certificate. */
const NOT_PARSED = 'OpenSSL cannot parse it'

/** Returns the name of the broken rule. Any exception of ours fails the test: bad input must become a refusal. */
function verdictOf({ sent, root, usage, host, nowMs }: Mutant): string {
  let parsed: X509Certificate[]
  try {
    parsed = [root, ...sent].map((der) => new X509Certificate(der))
  } catch {
    return NOT_PARSED
  }
  const cas = new TrustedCas([String(parsed[0])])
  const purpose = { usage, hosts: host === '' ? [] : [host], nowMs }
  const refusal = cas.refusalOf(parsed.slice(1), purpose)
  if (refusal === undefined && cas.leafRefusal(parsed[1]!, purpose) !== undefined)
    throw new Error('the leaf is refused')
  return refusal?.rule ?? ADMITTED
}

const runs = seedsToRun(2000).map((seed) => {
  const mutant = mutantOf(seed)
  try {
    return { seed, mutant, verdict: verdictOf(mutant) }
  } catch (error) {
    throw new Error(`SEED=${seed}`, { cause: error })
  }
})

t.test('every rule refuses some mutant, and many are admitted', async (t) => {
  const fired = new Set(runs.map(({ verdict }) => verdict))
  const names = [
    ...[...WELL_FORMEDNESS_RULES, ...PATH_RULES].map(({ name }) => name),
    'structure',
    'signed path',
    'steps',
  ]
  t.equal(new Set(names).size, names.length, 'names are unique')
  if (!hasFixedSeeds()) return
  t.same(
    names.filter((name) => !fired.has(name)),
    [],
  )
  t.ok(runs.filter(({ verdict }) => verdict === ADMITTED).length > runs.length / 5)
})

t.test("gives Go's verdict on every mutant", { skip: missing('go') }, async (t) => {
  const base64 = (der: Buffer): string => der.toString('base64')
  const chains = runs.map(({ mutant }) => ({ ...mutant, sent: mutant.sent.map(base64), root: base64(mutant.root) }))
  const program = join(repositoryRoot, 'test/compat/certificates/verify.go')
  const output = execFileSync(mustFindTool('go'), ['run', program], {
    input: JSON.stringify(chains),
    maxBuffer: Infinity,
  })
  const theirs = JSON.parse(output.toString()) as string[]
  const differing = runs.flatMap(({ seed, verdict }, i) => {
    const isSame = theirs[i] === '' ? [ADMITTED, NOT_PARSED, ...STRICTER].includes(verdict) : verdict !== ADMITTED
    return isSame ? [] : [`SEED=${seed}: ${verdict}; Go: ${theirs[i] || ADMITTED}`]
  })
  t.same(differing, [], `Go admits ${theirs.filter((error) => error === '').length} of ${runs.length}`)
})
