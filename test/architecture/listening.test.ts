// Only src/host/listen.ts binds a server. A plain `listen` in a worker of `node:cluster` shares its address with the
// other workers.
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { repositoryRoot } from '../support/repository.ts'

/** Our own methods of the same name, which register a listener. */
const NO_SERVERS = /\b(?:commits|readBuffers)\.listen\(|\bsocket\.listen\(\{/g

t.test('one file binds servers', async (t) => {
  const source = join(repositoryRoot, 'src')
  const binding = readdirSync(source, { recursive: true, encoding: 'utf8' })
    .filter((name) => /(?<!\.test)\.ts$/.test(name))
    .filter((name) => /\.listen\(/.test(readFileSync(join(source, name), 'utf8').replaceAll(NO_SERVERS, '')))
  t.strictSame(binding, [join('host', 'listen.ts')], 'all others call `listen` of host/')
})
