// Kills a process that writes to LevelDB and reopens it after each sync. Half of the kills also lose the journal.
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { LevelBackend } from '#src/storage/leveldb/index.ts'
import { Workbench } from '../support/workbench.ts'

const ROUNDS = 12

/** Prints each row that is written or synced. It kills itself shortly after LevelDB has begun to close or to open. */
const WRITER = `
  import { writeSync } from 'node:fs'
  import { nodeFileSystem } from '${import.meta.resolve('#src/host/index.ts')}'
  import { LevelBackend } from '${import.meta.resolve('#src/storage/leveldb/level-backend.ts')}'
  import { ReopeningBackend } from '${import.meta.resolve('#src/storage/leveldb/reopening-backend.ts')}'
  const [path, round, step, delayMs] = process.argv.slice(1)
  const backend = await ReopeningBackend.open(path, { fs: nodeFileSystem() }, 1)
  let [count, calls] = [0, 0]
  const write = async () => {
    const name = round + '.' + count++
    await backend.write([{ bucket: 'meta', key: Buffer.from(name), value: Buffer.from(name) }])
    writeSync(1, 'written ' + name + '\\n')
    return name
  }
  const owner = step === 'open' ? LevelBackend : LevelBackend.prototype
  const original = owner[step]
  owner[step] = function (...args) {
    if (++calls === 3) setTimeout(() => process.kill(process.pid, 'SIGKILL'), Number(delayMs))
    // This write has to wait for the reopening.
    void write()
    return original.apply(this, args)
  }
  while (count < 1000) {
    const name = await write()
    await backend.sync()
    writeSync(1, 'synced ' + name + '\\n')
  }
`

const skip = process.platform !== 'linux' && 'needs a lock on a directory'

t.test('a kill while LevelDB is reopened loses no row', { skip }, async (t) => {
  const [workbench, random] = [new Workbench(t), seededRandom()]
  const path = workbench.directory()
  const expected: string[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const args = [path, round, round % 4 < 2 ? 'open' : 'close', random.below(15)].map(String)
    const child = workbench.spawn(process.execPath, ['--input-type=module', '-e', WRITER, ...args])
    t.same([(await child.exited).signal, child.stderr], ['SIGKILL', ''])
    const mayLoseLog = round % 2 === 1
    for (const name of readdirSync(path)) if (mayLoseLog && name.endsWith('.log')) rmSync(join(path, name))
    expected.push(...child.stdout.match(mayLoseLog ? /(?<=synced ).+/g : /(?<=written ).+/g)!)
    const level = await LevelBackend.open(path, { mayLoseLog })
    const lost = expected.filter((name) => level.get('meta', Buffer.from(name)) === undefined)
    await level.close()
    t.same(lost, [], `round ${round}`)
  }
})
