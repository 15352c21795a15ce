import { readFileSync } from 'node:fs'
import t from 'tap'
import { throws } from '#support/match.ts'
import { requireNodeVersion } from './node-version.ts'

t.test('versions are compared by their numbers', async (t) => {
  for (const version of ['26.9.0', '26.10.0', '27.0.0-alpha.1', '100.0.0'])
    t.doesNotThrow(() => requireNodeVersion(version), version)
  for (const version of ['26.8.2', '26.0.0', '24.20.0', '8.17.0'])
    throws(t, () => requireNodeVersion(version), { name: 'NodeTooOld' }, version)
})

t.test('the refusal names the release of package.json, and the remedy', async (t) => {
  const manifest = readFileSync(new URL('../../package.json', import.meta.url), 'utf8')
  const oldest = (JSON.parse(manifest) as { engines: { node: string } }).engines.node.replace('>=', '')
  const message = `quorate needs Node.js ${oldest} or newer. This is Node.js 26.8.2. Upgrade Node.js.`
  throws(t, () => requireNodeVersion('26.8.2'), { message })
})
