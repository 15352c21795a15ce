// Compares random histories of several users, whose permissions change meanwhile, with etcd 3.7: every response must
// be equal, and each call must have exactly its line in the audit log.
//
//   OPERATIONS=20000 SEED=1   number of operations, and first seed
//
// Needs: etcd 3.7
import t from 'tap'
import { runSeed, seededRandom } from '#support/base.ts'
import { AuditFile } from '../../support/audit-log.ts'
import type { CallOptions, GrpcClient, Outcome } from '../../support/grpc-client.ts'
import { CallFailure, GrpcClient as Client } from '../../support/grpc-client.ts'
import { QUICK_START } from '../../support/reference-etcd.ts'
import { subjectKind } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'
import { AuditModel, factsOf } from './audit-model.ts'
import { Generator, newWorld, type World } from './generator.ts'
import { runHistory, type Side } from './history.ts'
import { withoutKeysOnlyLeases } from './known-deltas.ts'
import { showOperation, write, type Operation } from './operation.ts'

const operationCount = Number(process.env.OPERATIONS ?? 3000)
const seed = runSeed()
const FLAGS = ['--unsafe-no-fsync', ...QUICK_START, '--bcrypt-cost=4']
const USERS = ['root', 'ann', 'bob', 'nobody'] as const
const ROLES = ['r1', 'r2', 'r3'] as const

/** All have different first keys: Go sorts equal ones in an order that depends on their number. */
const RANGES: readonly (readonly [key: string, end: string])[] = [
  ['a', 'c'],
  ['c', 'k/'],
  ['k/', 'k0'],
  ['k/1', ''],
  ['l', ''],
  ['z', '\0'],
  ['\0', 'b'],
]

/** User whose token is sent with an operation; `nobody` has none. */
type User = (typeof USERS)[number]
const callers = new WeakMap<Operation, User>()

class UserSide implements Side {
  readonly #client: GrpcClient
  readonly #tokens = new Map<User, CallOptions>()

  constructor(client: GrpcClient) {
    this.#client = client
  }

  async login(): Promise<void> {
    for (const name of USERS.slice(0, -1)) {
      const { token } = await this.#client.call<{ token: string }>('Auth/Authenticate', { name, password: name })
      this.#tokens.set(name, { metadata: { token } })
    }
  }

  async answer(operation: Operation): Promise<Outcome<object>> {
    const { method, request } = operation
    const options = this.#tokens.get(callers.get(operation) ?? 'nobody') ?? {}
    if (method !== 'Lease/LeaseKeepAlive') return this.#client.attempt(method, request, options)
    try {
      const [value = {}] = await this.#client.collect<object>(method, request, options)
      return { ok: true, value }
    } catch (error) {
      if (error instanceof CallFailure) return { ok: false, failure: error }
      throw error
    }
  }
}

/** Creates the users and roles before authentication is enabled. */
const prepare = async (client: GrpcClient): Promise<void> => {
  for (const name of USERS.slice(0, -1)) await client.call('Auth/UserAdd', { name, password: name })
  for (const name of ROLES) await client.call('Auth/RoleAdd', { name })
  await client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
  await client.call('Auth/UserGrantRole', { user: 'ann', role: 'r1' })
  await client.call('Auth/UserGrantRole', { user: 'bob', role: 'r2' })
  await client.call('Auth/AuthEnable')
}

function* drawn(world: World): globalThis.Generator<Operation, undefined> {
  const random = seededRandom(seed)
  const generator = new Generator(random, world, { isFor37: true })
  const change = (): Operation => {
    const [key, range_end] = random.pick(RANGES).map((text) => Buffer.from(text)) as [Buffer, Buffer]
    const role = random.pick(ROLES)
    const user = random.pick(['ann', 'bob'] as const)
    return random.weighted<() => Operation>([
      [
        60,
        () => write('Auth/RoleGrantPermission', { name: role, perm: { permType: random.below(3), key, range_end } }),
      ],
      [25, () => write('Auth/RoleRevokePermission', { role, key, range_end })],
      [15, () => write('Auth/UserGrantRole', { user, role })],
      [10, () => write('Auth/UserRevokeRole', { name: user, role })],
      [5, () => write('Auth/RoleGet', { role })],
    ])()
  }
  for (let i = 0; i < operationCount; i++) {
    const operation = random.chance(8) ? change() : generator.next()
    const isChange = operation.method.startsWith('Auth/')
    callers.set(operation, isChange && random.chance(90) ? 'root' : random.pick(USERS))
    yield operation
  }
  return undefined
}

t.test(`${operationCount} calls of several users, seed ${seed}`, async (t) => {
  const workbench = new Workbench(t)
  const audit = new AuditFile(workbench.directory())
  const model = new AuditModel()
  const isAudited = subjectKind === 'quorate'
  const servers = await Promise.all([
    workbench.start('reference', { version: '3.7', flags: FLAGS }),
    workbench.start(subjectKind, {
      version: '3.7',
      flags: isAudited ? [...FLAGS, audit.flag, '--quorate-audit-kinds=all'] : FLAGS,
    }),
  ])
  const sideOf = async (endpoint: string): Promise<UserSide> => {
    const client = workbench.own(new Client(endpoint))
    await prepare(client)
    const side = new UserSide(client)
    await side.login()
    return side
  }
  const reference = await sideOf(servers[0].endpoint)
  const subject = await sideOf(servers[1].endpoint)
  const counts = { ok: 0, refused: 0 }
  const counted: Side = {
    answer: async (operation) => {
      const outcome = await subject.answer(operation)
      counts[outcome.ok ? 'ok' : 'refused']++
      const user = callers.get(operation)
      model.note(operation, user === 'nobody' ? undefined : user, outcome)
      return outcome
    },
  }
  const world = newWorld()
  const divergence = await runHistory(reference, counted, drawn(world), withoutKeysOnlyLeases, world)
  const last = divergence?.operations.at(-1)
  t.equal(
    divergence?.difference,
    undefined,
    last === undefined ? 'equal' : `${callers.get(last)}: ${showOperation(last)}`,
  )
  t.ok(counts.ok > operationCount / 5 && counts.refused > operationCount / 5, JSON.stringify(counts))
  if (!isAudited) return

  // The last login and one more call enclose the history. Concurrent reads may end in any order.
  await audit.until(({ call, account }) => call === 'Authenticate' && account === 'bob')
  await subject.answer(write('Auth/AuthStatus', {}))
  const lines = (await audit.until(({ call }) => call === 'AuthStatus')).slice(0, -1)
  const [found, expected] = [lines.map(factsOf).sort(), model.expected.sort()]
  const wrong = expected.findIndex((facts, i) => facts !== found[i])
  t.equal(found.length, expected.length, `${expected.length} audit lines`)
  t.equal(found[wrong], expected[wrong], 'each has the user, outcome, revisions, keys and deletions of its call')
  t.ok(
    lines.some(({ call, deleted }) => call === 'Txn' && deleted !== undefined),
    'transactions deleted keys',
  )
})
