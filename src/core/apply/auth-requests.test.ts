// Users, roles and permissions through the log: errors in etcd's order, revisions, rows.
import t from 'tap'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { quickClock } from '#support/env.ts'
import { authpb, errors, etcdserverpb, decodeLosslessText } from '../../proto/index.ts'
import type { ApplyOutcome } from './outcome.ts'
import { TestMachine, account, dump, make, request } from '#support/core/apply.ts'

const open = (backend = new MemoryBackend()): Promise<TestMachine> => TestMachine.open(backend, quickClock())

/** A machine with user root, role root, and user `ann`, who has the role `reader`. */
async function prepared(): Promise<TestMachine> {
  const machine = await open()
  for (const one of [
    account.addUser('root', 'hash'),
    account.addRole('root'),
    account.grantRole('root', 'root'),
    account.addUser('ann', 'hash'),
    account.addRole('reader'),
    account.grantRole('ann', 'reader'),
  ]) {
    t.equal(machine.apply(one).status, undefined)
  }
  return machine
}

const root = (machine: TestMachine): [string, number] => ['root', machine.authStore.revision]

t.test("refuses invalid changes with etcd's errors, in its order", async (t) => {
  const machine = await prepared()
  const refused = (one: etcdserverpb.InternalRaftRequest, status: object | undefined, name: string): void => {
    const { revision } = machine.authStore
    t.equal(machine.apply(one, 1, root(machine)).status, status, name)
    if (status !== undefined) t.equal(machine.authStore.revision, revision, 'a refusal changes nothing')
  }
  refused(account.addUser('', 'x'), errors.userNameEmpty, 'a user needs a name')
  refused(account.addUser('ann', 'x'), errors.userExists, 'a user exists once')
  refused(account.deleteUser('bob'), errors.userNotFound, 'delete')
  refused(account.user('bob'), errors.userNotFound, 'get')
  refused(account.changePassword({ name: 'bob' }), errors.userNotFound, 'password')
  refused(account.grantRole('bob', 'nix'), errors.userNotFound, 'the user comes first')
  refused(account.grantRole('ann', 'nix'), errors.roleNotFound, 'then the role')
  refused(account.revokeRole('bob', 'nix'), errors.userNotFound, 'revoke: the user comes first')
  refused(account.revokeRole('ann', 'nix'), errors.roleNotGranted, 'a role that the user does not have')
  refused(account.addRole(''), errors.roleNameEmpty, 'a role needs a name')
  refused(account.addRole('reader'), errors.roleExists, 'a role exists once')
  refused(account.deleteRole('nix'), errors.roleNotFound, 'delete')
  refused(account.role('nix'), errors.roleNotFound, 'get')
  refused(account.grant('nix', 0, 'b', 'a'), errors.invalidAuthManagement, 'a range comes before its role')
  refused(account.grant('nix', 0, '', 'a'), errors.invalidAuthManagement, 'and begins with a key')
  const nothing = make(etcdserverpb.AuthRoleGrantPermissionRequest, { name: 'nix' })
  refused(
    Object.assign(new etcdserverpb.InternalRaftRequest(), { authRoleGrantPermission: nothing }),
    errors.permissionNotGiven,
    'no range at all',
  )
  refused(account.grant('nix', 0, 'a'), errors.roleNotFound, 'grant')
  refused(account.revoke('nix', 'a'), errors.roleNotFound, 'revoke')
  refused(account.revoke('reader', 'a'), errors.permissionNotGranted, 'a permission that the role does not have')
  refused(account.login('ann'), errors.authNotEnabled, 'login')

  refused(account.enable(), undefined, 'on')
  refused(account.deleteUser('root'), errors.invalidAuthManagement, 'root stays while it is on')
  refused(account.deleteRole('root'), errors.invalidAuthManagement, 'and so does its role')
  refused(account.revokeRole('root', 'root'), errors.invalidAuthManagement, 'which it keeps')
  refused(account.disable(), undefined, 'off')
  refused(account.revokeRole('root', 'root'), undefined, 'off, all may go')
  refused(account.deleteRole('root'), undefined, 'off, all may go')
  refused(account.deleteUser('root'), undefined, 'off, all may go')
})

t.test('enabling authentication needs root with its role; the role object may be missing', async (t) => {
  const machine = await open()
  t.equal(machine.apply(account.enable()).status, errors.rootUserMissing)
  machine.apply(account.addUser('root', 'hash'))
  t.equal(machine.apply(account.enable()).status, errors.rootRoleMissing)
  t.equal(machine.apply(account.grantRole('root', 'root')).status, undefined)
  t.equal(machine.apply(account.enable()).status, undefined)
  t.equal(machine.authStore.enabled, true)
  t.equal(machine.apply(account.enable(), 1, root(machine)).status, undefined, 'again changes nothing')
})

t.test('each change raises the auth revision, except enabling authentication', async (t) => {
  const machine = await open()
  const steps: readonly (readonly [etcdserverpb.InternalRaftRequest, number])[] = [
    [account.status(), 1],
    [account.disable(), 1],
    [account.addUser('root', 'hash'), 2],
    [account.grantRole('root', 'root'), 3],
    [account.grantRole('root', 'root'), 3],
    [account.addRole('r'), 4],
    [account.grant('r', 0, 'a', 'b'), 5],
    [account.grant('r', 0, 'a', 'b'), 6],
    [account.revoke('r', 'a', 'b'), 7],
    [account.enable(), 7],
    [account.changePassword({ name: 'root', hashedPassword: 'aGFzaA==' }), 8],
    [account.revokeRole('root', 'r'), 8],
    [account.deleteRole('r'), 9],
    [account.login('root'), 9],
    [account.disable(), 10],
    [account.deleteUser('root'), 11],
  ]
  for (const [one, revision] of steps) {
    machine.apply(one, 1, root(machine))
    t.equal(machine.authStore.revision, revision)
  }
  t.equal(machine.store.revision, 1, 'the store does not notice')
})

const answerOf = <T>(outcome: ApplyOutcome, type: new () => T): T => {
  if (!(outcome.response instanceof type)) throw new Error(outcome.status?.message ?? 'another answer')
  return outcome.response
}

t.test('lists are in byte order, and responses have the revision of the store', async (t) => {
  const machine = await open()
  machine.apply(request.put({ key: 'k' }))
  // U+FF5E comes before U+1F600 in UTF-8, but after it in UTF-16.
  for (const name of ['\u{1F600}', 'b', '\uFF5E', 'B']) {
    machine.apply(account.addUser(name, 'x'))
    machine.apply(account.addRole(name))
  }
  const users = answerOf(machine.apply(account.users()), etcdserverpb.AuthUserListResponse)
  t.same(users.users, ['B', 'b', '\uFF5E', '\u{1F600}'])
  t.equal(users.header?.revision, 2)
  const roles = answerOf(machine.apply(account.roles()), etcdserverpb.AuthRoleListResponse)
  t.same(roles.roles, ['B', 'b', '\uFF5E', '\u{1F600}'])
  for (const role of ['b', '\u{1F600}', 'B']) machine.apply(account.grantRole('b', role))
  t.same(answerOf(machine.apply(account.user('b')), etcdserverpb.AuthUserGetResponse).roles, ['B', 'b', '\u{1F600}'])
  machine.apply(account.deleteRole('b'))
  t.same(answerOf(machine.apply(account.user('b')), etcdserverpb.AuthUserGetResponse).roles, ['B', '\u{1F600}'])
})

const permissionsOf = (machine: TestMachine, role: string): string[] =>
  answerOf(machine.apply(account.role(role)), etcdserverpb.AuthRoleGetResponse).perm.map(
    ({ permType, key, rangeEnd }) => `${permType} ${Buffer.from(key)} ${Buffer.from(rangeEnd)}`,
  )

t.test('replaces or adds permissions like etcd', async (t) => {
  const machine = await open()
  machine.apply(account.addRole('r'))
  for (const [type, key, end] of [
    [0, 'k', 'l'],
    [0, 'k', 'm'],
    [2, 'k', 'm'],
    [1, 'k', 'l'],
    [0, 'a', ''],
  ] as const) {
    machine.apply(account.grant('r', type, key, end))
  }
  t.same(permissionsOf(machine, 'r'), ['0 a ', '1 k l', '0 k m', '2 k m'], 'only the first one of a key is replaced')
  machine.apply(account.revoke('r', 'k', 'm'))
  t.same(permissionsOf(machine, 'r'), ['0 a ', '1 k l'], 'all of the range go')
  machine.apply(account.addRole('root'))
  machine.apply(account.grant('root', 0, 'a'))
  t.same(permissionsOf(machine, 'root'), ['2  \0'], 'root shows everything, whatever it was granted')
})

t.test('stores password hashes, and hashes the plain passwords in logs of 3.4', async (t) => {
  const machine = await open()
  const passwordOf = (name: string): string => Buffer.from(machine.authStore.user(name)!.password).toString()
  machine.apply(account.addUser('ann', '$2a$04$x'))
  t.equal(passwordOf('ann'), '$2a$04$x')
  machine.apply(account.changePassword({ name: 'ann', hashedPassword: Buffer.from('new').toString('base64') }))
  t.equal(passwordOf('ann'), 'new')
  t.equal(machine.apply(account.changePassword({ name: 'ann', hashedPassword: '!' })).status, errors.noPasswordUser)
  machine.apply(account.changePassword({ name: 'ann', password: 'clear' }))
  t.equal(passwordOf('ann'), 'hash of clear')
  machine.apply(account.addUser('bot'))
  t.equal(machine.apply(account.changePassword({ name: 'bot', hashedPassword: 'eA==' })).status, undefined)
  t.equal(passwordOf('bot'), '')
})

t.test('decodes a hash as earlier releases do, whatever its length', async (t) => {
  const machine = await prepared()
  const stored = (hashedPassword: string) =>
    machine.apply(account.changePassword({ name: 'ann', hashedPassword })).status ??
    Buffer.from(machine.authStore.user('ann')!.password).toString()
  for (const text of ['aGFzaA==', 'aGFzaB==']) t.equal(stored(text), 'hash')
  for (const text of ['aGFzaA', 'aGFz\naA==\n', 'aGFzaA=\n', 'a===', 'aA==aA==', 'aGF ', 'aG-_'])
    t.equal(stored(text), errors.noPasswordUser)
  t.ok(stored('YWFh'.repeat(2_500_000)) === 'aaa'.repeat(2_500_000))
})

t.test('reports a login with the index of its entry; users without password have none', async (t) => {
  const machine = await prepared()
  machine.apply(account.addUser('bot'))
  machine.apply(account.enable())
  const outcome = machine.apply(account.login('ann', 'prefix'))
  const grant = { user: 'ann', authRevision: 8, prefix: 'prefix', index: machine.machine.appliedIndex }
  t.same(machine.logins, [grant])
  t.same(outcome.grant, grant)
  t.equal(machine.apply(account.login('bot')).status, errors.authFailed)
  t.equal(machine.apply(account.login('nobody')).status, errors.authFailed)
})

t.test("writes etcd's rows, and loads them after a restart", async (t) => {
  const backend = new MemoryBackend()
  const machine = await open(backend)
  machine.apply(account.addUser('root', 'pw'))
  machine.apply(account.grantRole('root', 'root'))
  machine.apply(account.addUser('gone', 'pw'))
  machine.apply(account.deleteUser('gone'))
  machine.apply(account.addRole('r'))
  machine.apply(account.grant('r', 2, 'a', 'b'))
  machine.apply(account.enable())
  await machine.commit()
  const hex = (text: string): string => Buffer.from(text).toString('hex')
  const rows = (await dump(backend)).filter((line) => line.startsWith('auth'))
  t.same(rows, [
    `auth ${hex('authEnabled')} 01`,
    `auth ${hex('authRevision')} 0000000000000007`,
    // Role { name, keyPermission { permType, key, range_end } }
    `authRoles ${hex('r')} 0a0172120808021201611a0162`,
    // User { name, password, roles, options {} }
    `authUsers ${hex('root')} 0a04${hex('root')}1202${hex('pw')}1a04${hex('root')}2200`,
  ])
  const again = await open(backend)
  t.equal(again.authStore.enabled, true)
  t.equal(again.authStore.revision, 7)
  t.same(again.authStore.user('root'), machine.authStore.user('root'))
  t.same(again.authStore.role('r'), machine.authStore.role('r'))
  t.equal(again.apply(request.put({ key: 'k' })).status, errors.userNameEmpty)
})

t.test('users and roles of etcd 3.5 may have names that are not UTF-8', async (t) => {
  const backend = new MemoryBackend()
  const machine = await open(backend)
  const [ann, bob, role] = [
    decodeLosslessText(Buffer.of(0x61, 0xff)),
    decodeLosslessText(Buffer.of(0x61, 0xfe)),
    decodeLosslessText(Buffer.of(0xc3)),
  ]
  for (const one of [account.addRole(role), account.addUser(ann, 'x'), account.addUser(bob, 'x')]) machine.apply(one)
  t.equal(machine.apply(account.grantRole(ann, role)).status, undefined)
  await machine.commit()
  const again = await open(backend)
  t.same(answerOf(again.apply(account.users()), etcdserverpb.AuthUserListResponse).users, [bob, ann], 'in byte order')
  t.same(again.authStore.user(ann)?.roles, [role])
  t.equal(again.apply(account.deleteUser(ann)).status, undefined)
  await again.commit()
  t.same((await open(backend)).authStore.userNames(), [bob])
})

t.test('checks the permission to change users and roles when the change is applied', async (t) => {
  const machine = await prepared()
  machine.apply(account.enable())
  const { revision } = machine.authStore
  const ask = (one: etcdserverpb.InternalRaftRequest, caller?: readonly [string, number]) =>
    machine.apply(one, 1, caller).status
  t.equal(ask(account.users()), errors.userNameEmpty)
  t.equal(ask(account.users(), ['ann', revision]), errors.permissionDenied)
  t.equal(ask(account.users(), ['nobody', revision]), errors.userNotFound)
  t.equal(ask(account.users(), ['root', 1]), undefined, 'an old revision does not matter')
  t.equal(ask(account.user('ann'), ['ann', revision]), undefined, 'everybody may ask for himself')
  t.equal(ask(account.user('nobody'), ['ann', revision]), errors.permissionDenied, 'but not who else there is')
  t.equal(ask(account.role('reader'), ['ann', revision]), undefined, 'and for his roles')
  t.equal(ask(account.role('root'), ['ann', revision]), errors.permissionDenied)
  t.equal(ask(account.status()), undefined, 'whether authentication is on is no secret')
  const before = machine.authStore.revision
  t.equal(ask(account.addUser('eve', 'x'), ['ann', revision]), errors.permissionDenied)
  t.equal(ask(account.disable(), ['ann', revision]), errors.permissionDenied)
  t.equal(machine.authStore.revision, before)
})

t.test('a user stored without options counts as one with a password', async (t) => {
  const backend = new MemoryBackend()
  const user = make(authpb.User, { name: 'old', password: 'x' })
  await backend.write([{ bucket: 'authUsers', key: Buffer.from('old'), value: authpb.UserCodec.encode(user) }])
  const machine = await open(backend)
  t.equal(machine.apply(account.changePassword({ name: 'old', hashedPassword: 'eQ==' })).status, undefined)
  t.equal(Buffer.from(machine.authStore.user('old')!.password).toString(), 'y')
})
