// Compares the permissions of users, the order of a role's permissions and the sort behind it with answers of etcd and
// Go, which testdata/etcd-answers.sh records. Takes others too:
//
//   src/core/auth/testdata/etcd-answers.sh 3.7.1 100 > FILE; ANSWERS=FILE node src/core/auth/etcd-answers.test.ts
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { authpb, etcdserverpb } from '../../proto/index.ts'
import { addRole, addUser, enableAuth, grantPermission, grantRole, revokePermission, revokeRole } from './index.ts'
import { AuthStore } from './auth-store.ts'
import { goSorted } from './go-sort.ts'
import { Permissions } from './permissions.ts'

const linesOf = (file: string): string[] => readFileSync(file, 'utf8').trimEnd().split('\n')
const recorded = (name: string): string[] => linesOf(join(import.meta.dirname, 'testdata', name))
const given = process.env['ANSWERS']
const lines = given === undefined ? recorded('etcd-answers.txt') : linesOf(given)

const KEYS = [...'abcdefgh']
const ENDS = [...KEYS, '*', '-']
const endOf = (text: string): Buffer => Buffer.from(text === '*' ? '\0' : text === '-' ? '' : text)

const make = <T extends object>(type: new () => T, fields: Partial<T>): T => Object.assign(new type(), fields)

class World {
  readonly authStore = new AuthStore({ put: () => undefined, delete: () => undefined })
  readonly #permissions: Permissions

  constructor(release: number) {
    this.#permissions = new Permissions(this.authStore, { keysOf: () => [], ids: () => [] }, () => release)
    const options = make(authpb.UserAddOptions, { noPassword: true })
    for (const name of ['root', 'u']) {
      addUser(this.authStore, make(etcdserverpb.AuthUserAddRequest, { name, options }), () => Buffer.alloc(0))
    }
    grantRole(this.authStore, make(etcdserverpb.AuthUserGrantRoleRequest, { user: 'root', role: 'root' }))
    enableAuth(this.authStore)
  }

  /** Performs one line, and returns what etcd printed behind it. */
  answer([verb, role = '', ...fields]: string[]): string {
    const { authStore } = this
    const done = (refusal: object | undefined): string => (refusal === undefined ? 'ok' : 'refused')
    switch (verb) {
      case 'add':
        return done(addRole(authStore, role))
      case 'give':
        return done(grantRole(authStore, make(etcdserverpb.AuthUserGrantRoleRequest, { user: 'u', role })))
      case 'take':
        return done(revokeRole(authStore, make(etcdserverpb.AuthUserRevokeRoleRequest, { name: 'u', role })))
      case 'store': {
        // Ranges that old versions of etcd granted.
        const keyPermission = fields[0]!.split(',').map(([type, key, end]) => {
          const range = { key: endOf(key!), rangeEnd: endOf(end!) }
          return make(authpb.Permission, { permType: Number(type), ...range })
        })
        authStore.putRole(make(authpb.Role, { name: Buffer.from(role), keyPermission }))
        authStore.raiseRevision()
        return 'ok'
      }
      case 'revoke': {
        const range = { key: Buffer.from(fields[0]!), rangeEnd: endOf(fields[1]!) }
        return done(revokePermission(authStore, make(etcdserverpb.AuthRoleRevokePermissionRequest, { role, ...range })))
      }
      case 'grant': {
        const range = { key: Buffer.from(fields[1]!), rangeEnd: endOf(fields[2]!) }
        const perm = make(authpb.Permission, { permType: Number(fields[0]), ...range })
        return done(grantPermission(authStore, make(etcdserverpb.AuthRoleGrantPermissionRequest, { name: role, perm })))
      }
      case 'role':
        return [authStore.revision, ...authStore.role(role)!.keyPermission.map(shown)].join(' ')
      case 'may':
        return `${this.#rights(etcdserverpb.RangeRequest)} ${this.#rights(etcdserverpb.DeleteRangeRequest)}`
      default:
        throw new Error(`no line begins with ${verb}`)
    }
  }

  /** One bit for each range of `KEYS` and `ENDS`. */
  #rights(type: new () => etcdserverpb.RangeRequest | etcdserverpb.DeleteRangeRequest): string {
    const caller = { kind: 'user', name: 'u', authRevision: this.authStore.revision } as const
    const bits = KEYS.flatMap((key) =>
      ENDS.map((end) => make(type, { key: Buffer.from(key), rangeEnd: endOf(end) })).map((request) =>
        this.#permissions.check(caller, request) === undefined ? '1' : '0',
      ),
    )
    return (bits.join('').match(/.{4}/g) ?? []).map((digit) => Number.parseInt(digit, 2).toString(16)).join('')
  }
}

const shown = ({ permType, key, rangeEnd }: authpb.Permission): string => {
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString().replace('\0', '*') || '-'
  return `${permType}${text(key)}${text(rangeEnd)}`
}

/** Number of fields in a query; the rest of the line is the result. */
const QUESTION = new Map(Object.entries({ add: 2, give: 2, take: 2, store: 3, revoke: 4, grant: 5, role: 2, may: 1 }))

const compare = (t: Test, release: number, lines: readonly string[]): void => {
  let world = new World(release)
  let seed = ''
  let answers = 0
  for (const [i, line] of lines.entries()) {
    const fields = line.split(' ')
    if (fields[0] === 'sort') continue
    if (fields[0] === 'world') {
      world = new World(release)
      seed = line
      continue
    }
    const asked = fields.slice(0, QUESTION.get(fields[0]!))
    const expected = fields.slice(asked.length).join(' ')
    answers++
    const found = world.answer(asked)
    if (found !== expected) {
      t.equal(found, expected, `line ${i + 1}, ${seed}: ${asked.join(' ')}`)
      return
    }
  }
  t.ok(answers > 500, `${answers} answers`)
}

t.test('users and roles have the permissions that etcd gives them', async (t) => {
  compare(t, Number(process.env['RELEASE'] ?? 7), lines)
})

t.test('before 3.7 etcd authorizes some inverted ranges differently', async (t) => {
  compare(t, 6, recorded('etcd-answers-3.6.txt'))
})

t.test('sorts elements that compare as equal like Go', async (t) => {
  let lists = 0
  for (const [, before, after] of lines.map((line) => line.split(' ')).filter(([verb]) => verb === 'sort')) {
    const list = before!.split(',').map((key, place) => ({ key: Number(key), place }))
    const places = goSorted(list, (a, b) => a.key < b.key).map(({ place }) => place)
    lists++
    if (places.join(',') !== after) {
      t.equal(places.join(','), after, `sorts ${before}`)
      return
    }
  }
  t.ok(lists > 100, `${lists} lists`)
})
