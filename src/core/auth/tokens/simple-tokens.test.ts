import t from 'tap'
import { WAITING_CALL_BYTES, WaitingCallMemory } from '../../../env/index.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import type { TokenIdentity } from './api.ts'
import { SimpleTokens, type SimpleTokensOptions } from './simple-tokens.ts'
import { HandClock } from '#support/env.ts'

const setUp = (options: Partial<SimpleTokensOptions> = {}) => {
  const clock = new HandClock()
  const authStore = { revision: 5 }
  const tokens = new SimpleTokens({
    clock,
    random: seededRandom(1),
    ttlSeconds: 300,
    authRevision: () => authStore.revision,
    ...options,
  })
  let index = 0
  /** Runs an `Authenticate` entry and another one as a member does. */
  const authenticate = async (user: string): Promise<string> => {
    const grant = { user, authRevision: authStore.revision, prefix: tokens.prefix(), index: ++index }
    tokens.assign(grant)
    tokens.applied(++index)
    return tokens.issue(grant)
  }
  return { clock, authStore, tokens, authenticate }
}

t.test("a token has etcd's format, and is the same on every member", async (t) => {
  const { tokens } = setUp()
  const other = setUp().tokens
  const grant = { user: 'u', authRevision: 5, prefix: tokens.prefix(), index: 12 }
  t.match(grant.prefix, /^[a-zA-Z]{16}$/)
  t.not(grant.prefix, tokens.prefix())
  for (const member of [tokens, other]) {
    member.assign(grant)
    member.applied(12)
    t.same(member.check(`${grant.prefix}.12`), { name: 'u', authRevision: 5 })
  }
  t.equal(await tokens.issue(grant), `${grant.prefix}.12`)
})

t.test('a login that was made for a JWT gives no simple token', async (t) => {
  const { tokens } = setUp()
  tokens.assign({ user: 'root', authRevision: 5, prefix: '', index: 12 })
  tokens.applied(13)
  for (const token of ['.12', '.11']) t.equal(tokens.check(token), undefined, token)
})

t.test('a token survives changes of users and roles, with the current auth revision', async (t) => {
  const { authStore, tokens, authenticate } = setUp()
  const token = await authenticate('u')
  authStore.revision = 9
  t.same(tokens.check(token), { name: 'u', authRevision: 9 })
  t.equal(tokens.check(token), tokens.check(token), 'no object for each request')
})

t.test('each use extends the life of a token', async (t) => {
  const { clock, tokens, authenticate } = setUp()
  const [used, idle] = [await authenticate('u'), await authenticate('u')]
  clock.skip(200_000)
  t.ok(tokens.check(used))
  clock.skip(100_001)
  t.ok(tokens.check(used))
  t.equal(tokens.check(idle), undefined)
  clock.skip(300_001)
  t.equal(tokens.check(used), undefined)
  await authenticate('v')
  t.equal(tokens.size, 1, 'the dead are gone')
})

t.test('a TTL of 0 means the default', async (t) => {
  const { clock, tokens, authenticate } = setUp({ ttlSeconds: 0 })
  const token = await authenticate('u')
  clock.skip(300_000)
  t.ok(tokens.check(token))
})

t.test('tokens end with their user, and all of them when authentication is disabled', async (t) => {
  const { tokens, authenticate } = setUp()
  const [first, second, other] = [await authenticate('u'), await authenticate('u'), await authenticate('v')]
  tokens.forgetUser('u')
  tokens.forgetUser('nobody')
  t.same([tokens.check(first), tokens.check(second)], [undefined, undefined])
  t.ok(tokens.check(other))
  const next = await authenticate('u')
  t.ok(tokens.check(next), 'with the new password')
  t.equal(tokens.check(first), undefined, 'that does not bring back the old ones')
  tokens.forgetAll()
  t.same([tokens.check(next), tokens.check(other)], [undefined, undefined])
})

t.test('a token waits until its entry is applied here', async (t) => {
  const { tokens } = setUp()
  tokens.applied(7)
  const early = tokens.check('abc.9')
  const stranger = tokens.check('xyz.9')
  const left = new AbortController()
  const givenUp = tokens.check('abc.9', left.signal)
  left.abort()
  t.equal(await givenUp, undefined)
  t.equal(await tokens.check('abc.9', left.signal), undefined, 'who has left does not wait')
  tokens.applied(8)
  tokens.assign({ user: 'u', authRevision: 5, prefix: 'abc', index: 9 })
  tokens.applied(9)
  t.same(await early, { name: 'u', authRevision: 5 })
  tokens.applied(10)
  t.equal(await stranger, undefined)
  t.equal(tokens.check('xyz.9'), undefined, 'what was applied needs no wait')
  const last = tokens.check(`abc.${2n ** 64n - 1n}`)
  t.ok(last instanceof Promise)
  tokens.close()
  t.equal(await last, undefined)
})

t.test('a token is valid with the index before its entry too, as etcd makes it', async (t) => {
  const { tokens } = setUp()
  const ann = { name: 'ann', authRevision: 5 }
  tokens.applied(8)
  const early = tokens.check('abc.8')
  t.ok(early instanceof Promise, 'the next entry may be the login')
  tokens.assign({ user: 'ann', authRevision: 5, prefix: 'abc', index: 9 })
  tokens.applied(9)
  t.same(await early, ann)
  t.same(tokens.check('abc.8'), ann)
  tokens.assign({ user: 'ann', authRevision: 5, prefix: 'def', index: 10 })
  tokens.applied(12)
  for (const token of ['def.8', 'def.09', 'def.11', 'de.9']) t.equal(tokens.check(token), undefined, token)
  t.same(tokens.check('def.9'), ann)
  tokens.forgetUser('ann')
  t.same([tokens.check('abc.8'), tokens.check('def.9')], [undefined, undefined])
  t.equal(tokens.size, 2)
})

t.test('any number of requests wait for their tokens', async (t) => {
  const waitingMemory = new WaitingCallMemory()
  const { tokens } = setUp({ waitingMemory })
  const waits = Array.from({ length: 11_000 }, async () => tokens.check('a.7'))
  tokens.assign({ user: 'u', authRevision: 5, prefix: 'a', index: 7 })
  tokens.applied(7)
  t.same([(await Promise.all(waits)).includes(undefined), waitingMemory.heldBytes], [false, 0])
})

t.test('limits waits by their memory', async (t) => {
  const waitingMemory = new WaitingCallMemory()
  waitingMemory.hasRoom = () => waitingMemory.heldBytes < 2 * WAITING_CALL_BYTES
  const { tokens } = setUp({ waitingMemory })
  const waits = [tokens.check('a.3'), tokens.check('b.1')]
  t.equal(await tokens.check('c.2'), undefined)
  tokens.assign({ user: 'u', authRevision: 5, prefix: 'b', index: 1 })
  tokens.applied(1)
  t.ok(await waits[1])
  const again = tokens.check('c.2')
  tokens.applied(3)
  tokens.applied(4)
  t.same(await Promise.all([waits[0], again]), [undefined, undefined])
})

t.test('refuses invalid tokens at once', async (t) => {
  const { tokens } = setUp()
  const bad = ['', 'a', '.', 'a.', 'a.b', 'a.1.2', 'a.-1', 'a.+1', 'a.1_0', 'a. 1', 'a.1\n', `a.${2n ** 64n}`]
  for (const token of [...bad, `a.${'9'.repeat(8000)}`]) t.equal(tokens.check(token), undefined, JSON.stringify(token))
})

t.test('limits the memory, and keeps tokens in use', async (t) => {
  const { clock, tokens, authenticate } = setUp({ tokensMax: 50 })
  const used = await authenticate('u')
  for (let i = 0; i < 1000; i++) {
    clock.skip(1)
    if (!t.ok(tokens.check(used))) return
    await authenticate(`v${i}`)
  }
  t.equal(tokens.size, 50)
})

t.test('agrees with a plain list over random histories', async (t) => {
  for (const seed of seedsToRun(24)) {
    const random = seededRandom(seed)
    const { authStore, clock, tokens, authenticate } = setUp({ ttlSeconds: 10 })
    let model: { token: string; user: string; usedMs: number }[] = []
    const given: string[] = []
    for (let step = 0; step < 400; step++) {
      const user = `u${random.below(4)}`
      const draw = random.below(100)
      if (draw < 25) {
        const token = await authenticate(user)
        given.push(token)
        model.push({ token, user, usedMs: clock.monotonicMs() })
      } else if (draw < 85 && given.length > 0) {
        const token = given[random.below(given.length)]!
        const known = model.find((entry) => entry.token === token && clock.monotonicMs() - entry.usedMs <= 10_000)
        const expected: TokenIdentity | undefined = known && { name: known.user, authRevision: authStore.revision }
        if (known !== undefined) known.usedMs = clock.monotonicMs()
        if (!t.same(tokens.check(token), expected, `seed ${seed}, step ${step}`)) return
      } else if (draw < 90) {
        tokens.forgetUser(user)
        model = model.filter((entry) => entry.user !== user)
      } else if (draw === 90) {
        tokens.forgetAll()
        model = []
      } else if (draw < 94) authStore.revision++
      else clock.skip(random.below(6_000))
    }
  }
})
