// `replaceFile` and `moveFile` on a simulated disk that crashes or fails at each operation.
//
// Runs: computing
import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { rejects } from '#support/match.ts'
import { type FileHandle, type Random, moveFile, replaceFile } from '#src/env/index.ts'
import { SimCrashed, SimFileSystem } from '../support/sim-file-system.ts'

const DIR = '/data'
const PATH = `${DIR}/file`
// Several sectors each, so that a torn write shows.
const OLD = Buffer.alloc(3000, 'o')
const NEW = Buffer.alloc(2000, 'n')

const CONTENTS = {
  bytes: NEW,
  'a function': async (file: FileHandle): Promise<void> => {
    await file.write(NEW.subarray(0, 700), 0)
    await file.write(NEW.subarray(700), 700)
  },
}

/** Returns a disk with a temporary file of an earlier attempt, which goes wrong at the operation that `fault` names. */
async function diskWith(old: Buffer | undefined, random: Random, fault: object): Promise<SimFileSystem> {
  const fs = new SimFileSystem({ random })
  await fs.makeDirectory(DIR)
  if (old !== undefined) await replaceFile(fs, PATH, old)
  await replaceFile(fs, `${PATH}.tmp`, Buffer.alloc(5000, 'x'))
  fs.crash({ random, ...fault })
  return fs
}

async function stateOf(fs: SimFileSystem): Promise<string> {
  if (!(await fs.exists(PATH))) return 'missing'
  const bytes = await fs.readFile(PATH)
  return NEW.equals(bytes) ? 'new' : OLD.equals(bytes) ? 'old' : 'torn'
}

for (const [name, content] of Object.entries(CONTENTS)) {
  for (const [before, old] of Object.entries({ old: OLD, missing: undefined })) {
    t.test(
      `from ${name}: the file is ${before} or new after a crash, and new once the call has resolved`,
      async (t) => {
        const [interrupted, resolved] = [new Set<string>(), new Set<string>()]
        for (const seed of seedsToRun(50)) {
          const random = seededRandom(seed)
          for (let crashAt = 1, isDone = false; !isDone; crashAt++) {
            const fs = await diskWith(old, random, { crashAt })
            try {
              await replaceFile(fs, PATH, content)
              isDone = true
            } catch (error) {
              if (!(error instanceof SimCrashed)) throw error
            }
            fs.crash({ random })
            const states = isDone ? resolved : interrupted
            states.add(await stateOf(fs))
          }
        }
        interrupted.delete('new')
        t.same([[...interrupted], [...resolved]], [[before], ['new']])
      },
    )
  }

  t.test(`from ${name}: a failure is reported, and leaves no temporary file or open handle`, async (t) => {
    const random = seededRandom()
    const whole = await diskWith(OLD, random, {})
    await replaceFile(whole, PATH, content)
    // The first operation removes the earlier temporary file, and the last one syncs the directory.
    for (let failAt = 2; failAt <= whole.operations; failAt++) {
      const fs = await diskWith(OLD, random, { failAt })
      await rejects(t, replaceFile(fs, PATH, content), { code: 'EIO' })
      const state = failAt === whole.operations ? 'new' : 'old'
      t.same([await stateOf(fs), await fs.list(DIR), fs.openHandles], [state, ['file'], 0])
    }
  })
}

t.test('a file that moves to another disk has a whole copy after a crash at any operation', async (t) => {
  const to = '/other/file'
  const found = new Set<string>()
  for (const seed of seedsToRun(50)) {
    const random = seededRandom(seed)
    for (let crashAt = 1, isDone = false; !isDone; crashAt++) {
      const fs = await diskWith(NEW, random, {})
      await fs.makeDirectory('/other')
      fs.crash({ random, crashAt })
      const rename = fs.rename.bind(fs)
      fs.rename = (from, to) =>
        from === PATH ? Promise.reject(Object.assign(new Error('other disk'), { code: 'EXDEV' })) : rename(from, to)
      try {
        await moveFile(fs, PATH, to)
        isDone = true
      } catch (error) {
        if (!(error instanceof SimCrashed)) throw error
      }
      fs.crash({ random })
      const isMoved = (await fs.exists(to)) && NEW.equals(await fs.readFile(to))
      found.add(`${(await stateOf(fs)) === 'new' ? 'source' : ''}+${isMoved ? 'target' : ''}`)
    }
  }
  t.same([...found].sort(), ['+target', 'source+', 'source+target'])
})
