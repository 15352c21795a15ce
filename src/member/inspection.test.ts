import t from 'tap'
import type { Steps } from '../core/mvcc/index.ts'
import { quoratepb } from '../proto/index.ts'
import { Inspection } from './inspection.ts'

t.test('a page of keys reports a compaction that began between its steps', async (t) => {
  const store = { compactRevision: 3, pin: () => view }
  function* keysSteps(): Generator<undefined, quoratepb.KeysResponse> {
    yield
    return new quoratepb.KeysResponse()
  }
  const run = (steps: Steps<unknown>, done: (page: unknown) => void): void => {
    steps.next()
    store.compactRevision = 7
    done(steps.next().value)
  }
  const view = { revision: 9, compactRevision: 3, index: () => ({ keysSteps }), run, release: () => undefined }
  const permissions = { checkRead: () => undefined, readableParts: (_: unknown, whole: unknown) => [whole] }
  const inspection = new Inspection({ store, permissions } as never)
  const page = await new Promise<quoratepb.KeysResponse>((onResult) =>
    inspection.keys(new quoratepb.KeysRequest(), {} as never, { onResult } as never),
  )
  t.equal(page.compactRevision, 7)
})
