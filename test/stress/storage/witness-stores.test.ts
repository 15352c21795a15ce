// What real S3 servers do with the conditional writes of the witness.

import t from 'tap'
import { acceptedConditions } from '../../integration/witness/conditions.js'
import { ObjectStorage } from '../../support/object-storage.js'
import { missing } from '../../support/repository.js'

t.test('MinIO honours conditions, except on a missing object', { skip: missing('minio') }, async (t) => {
  t.same(await acceptedConditions(t, ObjectStorage.startMinio), ['a tag for a missing object'])
})

t.test('rclone ignores every condition', { skip: missing('rclone') }, async (t) => {
  const all = ['an old tag', 'a tag for a missing object', 'no tag for an existing object']
  t.same(await acceptedConditions(t, ObjectStorage.startRclone), all)
})
