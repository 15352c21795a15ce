// Tries the conditional writes of a real S3 server through the store of the witness.

import type { Test } from 'tap'
import { silentLogger } from '#src/env/index.ts'
import { S3WitnessStore } from '#src/s3/witness-store.ts'
import { rejects } from '#support/match.ts'
import { BUCKET, type ObjectStorage } from '../../support/object-storage.ts'
import { Workbench } from '../../support/workbench.ts'

const { signal } = new AbortController()

/** Checks what every server does, and returns which of the wrong conditions this one accepts. */
export async function acceptedConditions(
  t: Test,
  start: (workbench: Workbench) => Promise<ObjectStorage>,
): Promise<string[]> {
  const workbench = new Workbench(t)
  const storage = await start(workbench)
  const before = process.env
  t.teardown(() => void (process.env = before))
  process.env = storage.environment(workbench.directory())
  const open = (bucket: string) => workbench.own(new S3WitnessStore({ bucket, prefix: 'a b/c' }, silentLogger))
  const store = open(BUCKET)
  const swap = (name: string, tag: string | undefined, text: string) => store.swap(name, tag, Buffer.from(text), signal)
  storage.requests.length = 0

  t.equal(await store.read('witness', signal), undefined)
  t.equal(await swap('witness', undefined, 'first'), true)
  const first = (await store.read('witness', signal))!
  t.equal(await swap('witness', first.tag, 'second'), true)
  const second = (await store.read('witness', signal))!
  t.same([Buffer.from(first.bytes).toString(), Buffer.from(second.bytes).toString()], ['first', 'second'])
  t.same(
    storage.requests.map((line) => line.split('?')[0]),
    ['GET', 'PUT', 'GET', 'PUT', 'GET'].map((method) => `${method} /${BUCKET}/a%20b/c/witness`),
    'one request for each call, and no listing',
  )
  await rejects(t, open('none').read('witness', signal), { message: 's3://none/a b/c/witness: no such bucket' })

  const accepted = {
    'an old tag': await swap('witness', first.tag, 'third'),
    'a tag for a missing object': await swap('missing', first.tag, 'fourth'),
    'no tag for an existing object': await swap('witness', undefined, 'fifth'),
  }
  return Object.entries(accepted).flatMap(([condition, isAccepted]) => (isAccepted ? [condition] : []))
}
