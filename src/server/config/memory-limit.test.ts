import t from 'tap'
import { containing } from '#support/match.ts'
import { parseSize } from './memory-limit.ts'
import { optionsToArguments } from './option-types.ts'
import { errorOf, mustRun } from '#support/server/config.ts'

const MIB = 2 ** 20

void t.test('a size has the units of Kubernetes, with or without B', async (t) => {
  const sizes = { '7': 7, '7B': 7, '512Mi': 512 * MIB, '512MiB': 512 * MIB, '1.5Gi': 1536 * MIB, '2GB': 2e9, '3k': 3e3 }
  for (const [text, bytes] of Object.entries(sizes)) t.equal(parseSize(text), bytes, text)
  for (const text of ['', 'Mi', '-1', '1.5', '512m', '1e9', '512MiBs', ' 1', '1\n', '1iB', '99999999T'])
    t.equal(parseSize(text), undefined, JSON.stringify(text))
})

void t.test('the limit comes from a flag, the environment, a file or an option', async (t) => {
  for (const given of [
    { argv: ['--quorate-memory-limit=512MiB'] },
    { env: { ETCD_QUORATE_MEMORY_LIMIT: '536870912' } },
    { file: 'quorate-memory-limit: 512Mi' },
    { file: 'quorate-memory-limit: 536870912' },
    { argv: optionsToArguments({ quorateMemoryLimit: 512 * MIB }) },
  ])
    t.equal(mustRun(given).config.memoryLimitBytes, 512 * MIB, JSON.stringify(given))
  t.equal(mustRun({}).config.memoryLimitBytes, undefined)
  t.equal(mustRun({ argv: ['--quorate-memory-limit=0'] }).config.memoryLimitBytes, undefined)
})

void t.test('a wrong or small limit is refused with the cause', async (t) => {
  t.match(errorOf({ argv: ['--quorate-memory-limit=lots'] }), /is "lots", but must be a size such as/)
  t.match(
    errorOf({ argv: ['--quorate-memory-limit=512'] }),
    containing('(512 bytes), but Node.js and the smallest buffers need 192MiB'),
  )
  t.match(errorOf({ file: 'quorate-memory-limit: -1' }), /is "-1", but must be a size/)
  t.match(errorOf({ file: 'quorate-memory-limit: true' }), /cannot unmarshal bool/)
  t.equal(mustRun({ argv: ['--quorate-memory-limit=192Mi'] }).config.memoryLimitBytes, 192 * MIB)
})
