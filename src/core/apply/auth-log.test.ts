// Compares log lines with those of etcd 3.7.1 for the same requests.
import t from 'tap'
import { silentLogger } from '../../env/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { quickClock } from '#support/env.ts'
import { TestMachine, account } from '#support/core/apply.ts'

t.test('logs changes of users and roles like etcd', async (t) => {
  const lines: string[] = []
  const note =
    (level: string) =>
    (message: string, fields?: object): void =>
      void lines.push(`${level} ${message}${fields === undefined ? '' : ` ${JSON.stringify(fields)}`}`)
  const logger = { ...silentLogger, info: note('info'), warn: note('warn'), error: note('error') }
  const machine = await TestMachine.open(new MemoryBackend(), quickClock(), { logger })
  const rows: readonly (readonly [Parameters<TestMachine['apply']>[0], ...string[]])[] = [
    [account.addUser('root', 'hash'), 'info added a user {"user-name":"root"}'],
    [account.addUser('root', 'hash')],
    [account.addRole('root'), 'info created a role {"role-name":"root"}'],
    [
      account.grantRole('root', 'root'),
      'info granted a role to a user {"user-name":"root","user-roles":["root"],"added-role-name":"root"}',
    ],
    [
      account.grantRole('root', 'root'),
      'warn ignored grant role request to a user {"user-name":"root","user-roles":["root"],"duplicate-role-name":"root"}',
    ],
    [account.addRole('r'), 'info created a role {"role-name":"r"}'],
    [
      account.grant('r', 2, 'a', 'b'),
      'info granted/updated a permission to a user {"user-name":"r","permission-name":"READWRITE","key":"a","range-end":"b"}',
    ],
    [
      account.grant('r', 1, 'z', '\0'),
      'info granted/updated a permission to a user {"user-name":"r","permission-name":"WRITE","key":"z","range-end":"\\u0000"}',
    ],
    [account.addUser('u', 'hash'), 'info added a user {"user-name":"u"}'],
    [
      account.grantRole('u', 'r'),
      'info granted a role to a user {"user-name":"u","user-roles":["r"],"added-role-name":"r"}',
    ],
    [account.enable(), 'info enabled authentication'],
    [account.enable(), 'info authentication is already enabled; ignored auth enable request'],
    [account.users()],
    [
      account.changePassword({ name: 'u', hashedPassword: 'aGFzaA==' }),
      'info changed a password of a user {"user-name":"u","user-roles":["r"]}',
    ],
    [
      account.revokeRole('u', 'r'),
      'info revoked a role from a user {"user-name":"u","old-user-roles":["r"],"new-user-roles":[],"revoked-role-name":"r"}',
    ],
    [account.revoke('r', 'a', 'b'), 'info revoked a permission on range {"role-name":"r","key":"a","range-end":"b"}'],
    [account.deleteRole('r'), 'info deleted a role {"role-name":"r"}'],
    [account.deleteUser('u'), 'info deleted a user {"user-name":"u","user-roles":[]}'],
    [account.deleteUser('root'), `error cannot delete 'root' user {"user-name":"root"}`],
    [account.deleteRole('root'), `error cannot delete 'root' role {"role-name":"root"}`],
    [
      account.revokeRole('root', 'root'),
      `error 'root' user cannot revoke 'root' role {"user-name":"root","role-name":"root"}`,
    ],
    [account.disable(), 'info disabled authentication'],
    [account.disable()],
  ]
  for (const [request, ...expected] of rows) {
    lines.length = 0
    machine.apply(request, 1, ['root', machine.authStore.revision])
    t.same(lines, expected)
  }
})
