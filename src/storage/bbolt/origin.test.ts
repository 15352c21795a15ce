import t from 'tap'
import { writeContent } from '#support/storage/bbolt.ts'
import { parseOrigin } from '../../base/index.ts'
import { authpb, messageOf, mvccpb } from '../../proto/index.ts'
import { memorySource } from './byte-source.ts'
import { EtcdDatabase } from './etcd-database.ts'
import { encodeRevisionKey } from './etcd-rows.ts'
import { computeDatabaseOrigin } from './origin.ts'
import type { LeafRow } from './page.ts'

/** A put, or without a value a delete. */
function change(modRevision: number, key: string, value?: string): LeafRow {
  const kv = messageOf(mvccpb.KeyValue, { key: Buffer.from(key), value: Buffer.from(value ?? ''), modRevision })
  return { key: encodeRevisionKey(modRevision, 0, value === undefined), value: mvccpb.KeyValueCodec.encode(kv) }
}

const row = (key: string, value: string | Uint8Array): LeafRow => ({ key: Buffer.from(key), value: Buffer.from(value) })
const user = (password: string): LeafRow =>
  row('u', authpb.UserCodec.encode(messageOf(authpb.User, { name: Buffer.from('u'), password: Buffer.from(password) })))

async function originWith(buckets: Record<string, LeafRow[]>): Promise<string> {
  const content = Object.entries({ key: [], meta: [], ...buckets }).sort(([a], [b]) => (a < b ? -1 : 1))
  return computeDatabaseOrigin(await EtcdDatabase.open(memorySource('db', await writeContent(content))))
}

const STATE = {
  key: [change(4, 'a', 'new'), change(6, 'c', 'v')],
  lease: [row('lease id', '60')],
  authUsers: [user('1')],
}

t.test('the digest of a state never changes', async (t) => {
  t.equal(parseOrigin(await originWith(STATE)), 'revision-6-d32f582af7db1ae0')
})

t.test('history and the remaining time of leases do not count', async (t) => {
  const key = [change(2, 'a', 'old'), change(3, 'b', 'v'), STATE.key[0]!, change(5, 'b'), STATE.key[1]!]
  t.equal(await originWith({ ...STATE, key, lease: [row('lease id', '59')] }), await originWith(STATE))
})

t.test('each difference that a client can see gives another origin', async (t) => {
  const variants = [
    {},
    { key: [change(4, 'a', 'other'), STATE.key[1]!] },
    { key: [STATE.key[1]!] },
    { key: [...STATE.key, { key: encodeRevisionKey(1000, 0, false), value: new Uint8Array() }] },
    { lease: [row('other id', '60')] },
    { authUsers: [user('2')] },
    { authRoles: [row('r', authpb.RoleCodec.encode(messageOf(authpb.Role, { name: Buffer.from('r') })))] },
    { auth: [row('authEnabled', '\x01')] },
  ]
  const origins = await Promise.all(variants.map((variant) => originWith({ ...STATE, ...variant })))
  t.equal(new Set(origins).size, variants.length)
})

t.test('only the state of a new cluster is empty', async (t) => {
  const authAt = (revision: number) => ({ auth: [row('authRevision', Uint8Array.of(0, 0, 0, 0, 0, 0, 0, revision))] })
  t.equal(await originWith(authAt(1)), 'empty')
  for (const state of [authAt(2), { lease: STATE.lease }, { key: [change(2, 'a', 'v'), change(3, 'a')] }])
    t.not(await originWith(state), 'empty')
})
