import t from 'tap'
import { isKeyCheckPending } from '../auth/index.ts'
import { quickClock } from '#support/env.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { authpb, errors, etcdserverpb } from '../../proto/index.ts'
import { TestMachine, account, entry, make, op, request } from '#support/core/apply.ts'

const ALL = { key: 'k/', rangeEnd: 'k0' }

/** A store with 1000 keys on lease 1, none of whose values is in memory. */
async function filled(): Promise<{ machine: TestMachine; backend: MemoryBackend }> {
  const backend = new MemoryBackend()
  const first = await TestMachine.open(backend, quickClock())
  first.apply(request.grant(1n, 100))
  for (let i = 0; i < 1000; i++) first.apply(request.put({ key: `k/${i}`, lease: 1n as never }))
  await first.commit()
  return { machine: await TestMachine.open(backend, quickClock()), backend }
}

t.test('applying reads nothing for a response', async (t) => {
  const { machine, backend } = await filled()
  const success = [
    op.range(ALL),
    op.put({ key: 'k/1', prevKv: true }),
    op.delete({ key: 'k/2', rangeEnd: 'k/9', prevKv: true }),
  ]
  const data = etcdserverpb.InternalRaftRequestCodec.encode(request.txn({ success }))
  const before = backend.reads
  machine.machine.applyAll([entry(machine.machine.appliedIndex + 1, data)])
  t.equal(machine.store.revision, 1002)
  t.equal(backend.reads, before)
})

t.test('a limited user needs the permission for every key of a large lease, which is checked in steps', async (t) => {
  const { machine } = await filled()
  for (const one of [
    account.addUser('root', 'hash'),
    account.grantRole('root', 'root'),
    account.addUser('ann', 'hash'),
    account.addRole('r'),
    account.grant('r', 2, ALL.key, ALL.rangeEnd),
    account.grantRole('ann', 'r'),
    account.enable(),
  ])
    t.equal(machine.apply(one).status, undefined)
  const authRevision = machine.authStore.revision
  const put = (user: string, key: string): unknown =>
    machine.apply(request.put({ key, lease: 1n as never }), 1, [user, authRevision]).status
  t.equal(put('ann', 'k/new'), undefined)
  t.equal(put('root', 'secret'), undefined)
  t.equal(put('ann', 'k/newer'), errors.permissionDenied, 'the last key is not hers')
  t.equal(machine.apply(request.revoke(1n), 1, ['ann', authRevision]).status, errors.permissionDenied)
  for (const read of [
    make(etcdserverpb.LeaseKeepAliveRequest, { id: 1n as never }),
    new etcdserverpb.LeaseLeasesRequest(),
  ]) {
    const caller = { kind: 'user', name: 'ann', authRevision } as const
    const verdict = machine.machine.permissions.beginCheck(caller, read)
    t.ok(isKeyCheckPending(verdict) && [...verdict].length >= 3)
    t.equal(machine.machine.permissions.check(caller, read), errors.permissionDenied)
  }
  for (const [permType, refusal] of [
    [authpb.PermissionType.READ, undefined],
    [authpb.PermissionType.WRITE, errors.permissionDenied],
  ] as const) {
    t.equal(machine.apply(account.grant('r', permType, 'secret', ''), 1, ['root', authRevision]).status, undefined)
    const caller = { kind: 'user', name: 'ann', authRevision: machine.authStore.revision } as const
    t.equal(machine.machine.permissions.check(caller, new etcdserverpb.LeaseLeasesRequest()), refusal, 'a list reads')
  }
})
