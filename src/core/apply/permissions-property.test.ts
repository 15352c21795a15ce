// Compares permission checks with a slow model, over random users, roles, permissions and requests. No request may read
// or write a key to which its caller has no right.
//
//   CASES=200000 SEED=7 node src/core/apply/permissions-property.test.ts
import t from 'tap'
import type { LeaseId } from '../../base/index.ts'
import { runSeed, seededRandom } from '#support/base.ts'
import { type Caller, type Random, type Status, UNKNOWN } from '../../env/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { quickClock } from '#support/env.ts'
import { errors, etcdserverpb } from '../../proto/index.ts'
import type { ApplyOutcome } from './outcome.ts'
import { RequestGenerator } from '#support/core/apply/generator.ts'
import { TestMachine, account, make, plain, stateOf } from '#support/core/apply.ts'

const SEED = runSeed()
const CASES = Number(process.env['CASES'] ?? 6000)
/** Each run has users, roles and keys of its own. */
const CASES_PER_WORLD = 300

const KEYS = ['a', 'b', 'ba', 'c', '\x80', 'z']
const ENDS = ['', '', '\0', 'b', 'c', 'zz', '\x80']
const USERS = ['root', 'ann', 'bob', 'cy']
const ROLES = ['r1', 'r2', 'r3']
const LEASES = [1n, 2n, 3n, 7n, 100n] as LeaseId[]

type Right = 'read' | 'write'
type Touched = readonly [right: Right, key: string, end: string]

/** Rights as lists, checked key by key and point by point. */
class SlowPermissions {
  readonly users = new Map<string, Set<string>>()
  readonly roles = new Map<string, [type: number, key: string, end: string][]>()

  isRoot(user: string): boolean {
    return this.users.get(user)?.has('root') === true
  }

  mayTouch(user: string, right: Right, key: string): boolean {
    if (this.isRoot(user)) return true
    const granted = [...(this.users.get(user) ?? [])].flatMap((role) => this.roles.get(role) ?? [])
    return granted.some(([type, from, end]) => {
      if (type !== 2 && type !== (right === 'read' ? 0 : 1)) return false
      return end === '' ? key === from : key >= from && (end === '\0' || key < end)
    })
  }

  /** Checks each point where a gap in the permissions can begin: the first key, and the end of each granted range. */
  mayTouchAll(user: string, [right, key, end]: Touched): boolean {
    const isIn = (point: string): boolean => end !== '' && point >= key && (end === '\0' || point < end)
    const ends = [...this.roles.values()].flat().flatMap(([, from, to]) => (to === '' ? `${from}\0` : to))
    return [key, ...ends.filter((point) => point !== '\0' && isIn(point))].every((p) => this.mayTouch(user, right, p))
  }
}

const isInverted = ([, key, end]: Touched): boolean => end !== '' && end !== '\0' && end <= key

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

/** Returns all keys in a request. Keys of leases are separate: root may access them at any revision. */
function touchedBy(request: object, machine: TestMachine): { keys: Touched[]; leased: Touched[] } {
  const keys: Touched[] = []
  const leased: Touched[] = []
  const lease = (id: LeaseId, right: Right): void => {
    for (const key of machine.lessor.keysOf(id)) leased.push([right, key, ''])
  }
  const visit = (one: object | undefined): void => {
    if (one instanceof etcdserverpb.PutRequest) {
      keys.push(['write', text(one.key), ''])
      if (one.prevKv) keys.push(['read', text(one.key), ''])
      lease(one.lease, 'write')
    } else if (one instanceof etcdserverpb.DeleteRangeRequest) {
      keys.push(['write', text(one.key), text(one.rangeEnd)])
      if (one.prevKv) keys.push(['read', text(one.key), text(one.rangeEnd)])
    } else if (one instanceof etcdserverpb.RangeRequest || one instanceof etcdserverpb.WatchCreateRequest) {
      keys.push(['read', text(one.key), text(one.rangeEnd)])
    } else if (one instanceof etcdserverpb.TxnRequest) {
      for (const { key, rangeEnd } of one.compare) keys.push(['read', text(key), text(rangeEnd)])
      for (const op of [...one.success, ...one.failure]) Object.values(op).forEach(visit)
    } else if (one instanceof etcdserverpb.LeaseRevokeRequest || one instanceof etcdserverpb.LeaseKeepAliveRequest) {
      lease(one.id, 'write')
    } else if (one instanceof etcdserverpb.LeaseTimeToLiveRequest && one.keys) lease(one.id, 'read')
    else if (one instanceof etcdserverpb.LeaseLeasesRequest) for (const id of machine.lessor.ids()) lease(id, 'read')
  }
  visit(request)
  return { keys, leased }
}

class World {
  readonly machine: TestMachine
  readonly rights = new SlowPermissions()
  readonly #random: Random
  readonly #generator: RequestGenerator

  constructor(machine: TestMachine, random: Random) {
    this.machine = machine
    this.#random = random
    this.#generator = new RequestGenerator(random)
  }

  pick<T>(list: readonly T[]): T {
    return list[this.#random.below(list.length)]!
  }

  /** Sends a request as root. */
  #manage(request: etcdserverpb.InternalRaftRequest): Status | undefined {
    return this.machine.apply(request, 1, ['root', this.machine.authStore.revision]).status
  }

  setUp(): void {
    for (const user of USERS) {
      this.#manage(account.addUser(user, 'x'))
      this.rights.users.set(user, new Set())
    }
    for (const role of ROLES) {
      this.#manage(account.addRole(role))
      this.rights.roles.set(role, [])
    }
    this.#manage(account.grantRole('root', 'root'))
    this.rights.users.get('root')!.add('root')
    for (let i = 0; i < 12; i++) this.changeAuth()
    this.#manage(account.enable())
  }

  changeAuth(): void {
    const role = this.pick(ROLES)
    const user = this.pick(USERS.slice(1))
    const [key, end, type] = [this.pick(KEYS), this.pick(ENDS), this.#random.below(3)]
    const permissions = this.rights.roles.get(role)!
    const dice = this.#random.below(10)
    if (dice < 4) {
      if (this.#manage(account.grantRole(user, role)) === undefined) this.rights.users.get(user)!.add(role)
    } else if (dice < 5) {
      if (this.#manage(account.revokeRole(user, role)) === undefined) this.rights.users.get(user)!.delete(role)
    } else if (dice < 9) {
      if (this.#manage(account.grant(role, type, key, end)) !== undefined) return
      const first = permissions.findIndex(([, from]) => from >= key)
      const same = permissions[first]
      if (same?.[1] === key && same[2] === end) same[0] = type
      else {
        permissions.push([type, key, end])
        permissions.sort((a, b) => (a[1] < b[1] ? -1 : a[1] > b[1] ? 1 : 0))
      }
    } else if (this.#manage(account.revoke(role, key, end)) === undefined) {
      const left = permissions.filter(([, from, to]) => from !== key || to !== end)
      this.rights.roles.set(role, left)
    }
  }

  caller(): Caller {
    const { revision } = this.machine.authStore
    const dice = this.#random.below(40)
    if (dice === 0) return { kind: 'anonymous' }
    if (dice === 1) return { kind: 'user', name: 'nobody', authRevision: revision }
    // Certificates may name nobody, and signed tokens may be of another history.
    const name = dice === 2 ? '' : this.pick(USERS)
    return { kind: 'user', name, authRevision: revision + ([0, 0, 0, -1, 1][dice] ?? 0) }
  }

  /** A write from the log; alarms are only listed, or no further write would succeed. */
  write(): etcdserverpb.InternalRaftRequest {
    const request = this.#generator.next(this.machine.store.revision)
    if (request.alarm !== undefined) request.alarm.action = etcdserverpb.AlarmAction.GET
    return request
  }

  /** A request that does not go through the log. */
  read(): object {
    const range = { key: this.pick(KEYS), rangeEnd: this.pick(ENDS) }
    const id = this.pick(LEASES)
    return this.pick([
      () => make(etcdserverpb.RangeRequest, range),
      () => make(etcdserverpb.WatchCreateRequest, range),
      () => make(etcdserverpb.LeaseTimeToLiveRequest, { id, keys: this.#random.below(2) === 0 }),
      () => make(etcdserverpb.LeaseKeepAliveRequest, { id }),
      () => new etcdserverpb.LeaseLeasesRequest(),
    ])()
  }

  /** Returns the model's decision on the keys of a request. */
  expected(caller: Caller, request: object): Status | undefined {
    const { keys, leased } = touchedBy(request, this.machine)
    const name = caller.kind === 'user' ? caller.name : ''
    const asked = this.rights.isRoot(name) ? keys : [...keys, ...leased]
    if (asked.length === 0) return undefined
    if (caller.kind !== 'user') return errors.userNameEmpty
    if (caller.authRevision < this.machine.authStore.revision) return errors.authRevisionOld
    const mayTouch = (one: Touched): boolean =>
      isInverted(one) ? this.#mayAskAlone(caller, one) : this.rights.mayTouchAll(name, one)
    return asked.every(mayTouch) ? undefined : errors.permissionDenied
  }

  /** Ranges that are turned around contain no key. The tests of `auth/` compare the decision on them with etcd's. */
  #mayAskAlone(caller: Caller, [right, key, rangeEnd]: Touched): boolean {
    const range = { key, rangeEnd }
    const request =
      right === 'read' ? make(etcdserverpb.RangeRequest, range) : make(etcdserverpb.DeleteRangeRequest, range)
    return this.machine.machine.permissions.checkKeys(caller, request) === undefined
  }
}

const ABOUT_RIGHTS: ReadonlySet<Status | undefined> = new Set([
  errors.userNameEmpty,
  errors.authRevisionOld,
  errors.permissionDenied,
  errors.userNotFound,
])

/** Returns `key=value ...` of each live key, with its lease. */
const rowsOf = (machine: TestMachine): Map<string, string> => {
  const { kvs } = stateOf(machine) as { kvs: string[] }
  return new Map(kvs.map((row) => [row.slice(0, row.indexOf('=')), row]))
}

function keysRead(outcome: ApplyOutcome): string[] {
  const found: string[] = []
  const visit = (value: unknown): void => {
    if (typeof value === 'string' && /^[^ ]+=.* \d+\/\d+\/\d+/s.test(value))
      found.push(value.slice(0, value.indexOf('=')))
    else if (typeof value === 'object' && value !== null) Object.values(value).forEach(visit)
  }
  visit(plain(outcome))
  return found
}

t.test('no caller reads or writes a key without the right to it', async (t) => {
  let allowed = 0
  let denied = 0
  for (let done = 0, seed = SEED; done < CASES; seed++) {
    const random = seededRandom(seed)
    const world = new World(await TestMachine.open(new MemoryBackend(), quickClock()), random)
    world.setUp()
    const { machine } = world
    for (let i = 0; i < CASES_PER_WORLD && done < CASES; i++, done++) {
      if (random.below(15) === 0) world.changeAuth()
      const caller = world.caller()
      const fail = (what: string, about: unknown): void => {
        const shown = JSON.stringify([caller, about], (_, v: unknown) => (typeof v === 'bigint' ? `${v}` : v))
        t.fail(`SEED=${seed} step ${i}: ${what}: ${shown}`)
      }
      if (random.below(3) === 0) {
        const request = world.read()
        const isOpen = !(request instanceof etcdserverpb.LeaseLeasesRequest || 'id' in request)
        const expected = caller.kind === 'user' || isOpen ? world.expected(caller, request) : errors.userNameEmpty
        const found = machine.machine.permissions.check(caller, request)
        if (found !== expected) return fail(`${found?.message} instead of ${expected?.message}`, request)
        const isCurrent = caller.kind !== 'user' || caller.authRevision === machine.authStore.revision
        const read = machine.machine.permissions.checkRead(caller, request)
        if (read !== (expected ?? (isCurrent ? undefined : errors.authRevisionOld)))
          return fail(`${read?.message} for a read`, request)
        if (machine.machine.permissions.check(UNKNOWN, request) !== errors.invalidAuthToken)
          return fail('unknown', request)
        continue
      }
      const request = world.write()
      const touching = request.put ?? request.txn ?? request.deleteRange ?? request.leaseRevoke
      const expected = touching === undefined ? undefined : world.expected(caller, touching)
      const before = rowsOf(machine)
      const outcome = machine.apply(request, 1, caller.kind === 'user' ? [caller.name, caller.authRevision] : undefined)
      const after = rowsOf(machine)
      const written = [...new Set([...before.keys(), ...after.keys()])].filter(
        (key) => before.get(key) !== after.get(key),
      )
      if (touching === undefined) {
        if (written.length > 0) return fail('keys changed', request)
        continue
      }
      const refusal = ABOUT_RIGHTS.has(outcome.status) ? outcome.status : undefined
      if (refusal !== expected) return fail(`${refusal?.message} instead of ${expected?.message}`, request)
      if (refusal !== undefined) denied++
      else allowed++
      const name = caller.kind === 'user' ? caller.name : ''
      const foul = [
        ...written.filter((key) => !world.rights.mayTouch(name, 'write', key)),
        ...keysRead(outcome).filter((key) => !world.rights.mayTouch(name, 'read', key)),
      ]
      if (foul.length > 0) return fail(`touched ${foul.join(' ')}`, request)
    }
    await machine.store.close()
  }
  t.ok(allowed > CASES / 10 && denied > CASES / 10, `${allowed} allowed, ${denied} denied`)
})
