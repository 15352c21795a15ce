import t from 'tap'
import { parseS3Url } from './s3-url.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'

void t.test('a URL is accepted if its bucket is a name, and no part of its prefix is empty', async (t) => {
  const pieces = ['/', '/', 'a', 'b.c-d', ' ', '@', '\n']
  for (const seed of seedsToRun(300)) {
    const random = seededRandom(seed)
    const text = Array.from({ length: random.uint32() % 7 }, () => pieces[random.uint32() % pieces.length]).join('')
    const [bucket = '', ...parts] = text.replace(/\/$/, '').split('/')
    const isValid = bucket !== '' && !/[ @\n]/.test(bucket) && !parts.includes('')
    t.strictSame(parseS3Url(`s3://${text}`), isValid ? { bucket, prefix: parts.join('/') } : undefined, `seed ${seed}`)
  }
})
