import t from 'tap'
import { matches } from '#support/match.ts'
import type { MemberId } from '../../base/index.ts'
import { type MemberRecord, errors } from '../../proto/index.ts'
import { MemberReplacements } from './replacements.ts'
import { OneLeader, STRANGER, TRUSTED, record, urlOf } from '#support/member/cluster.ts'

const NEW = 30n as MemberId
const OLD = 3n as MemberId
const REPLACEMENT = { oldId: OLD, newId: NEW, peerUrls: [urlOf(OLD)] }

const setup = (members: readonly MemberRecord[], silent: readonly bigint[] = [OLD], submits = Infinity) => {
  const leader = new OneLeader(members, silent, submits)
  const { parts, membership, state } = leader
  const replacements = new MemberReplacements({
    ...parts,
    queries: { rebuild: async () => false },
    onDiffers: async () => true,
  })
  return { membership, replacements, state }
}

const THREE = [1n, 2n, 3n].map((id) => record(id))

t.test('a disconnected member is replaced by a learner with its peer URLs, once', async (t) => {
  const { membership, replacements, state } = setup(THREE)
  for (let attempt = 0; attempt < 2; attempt++) {
    t.equal(await replacements.replaceHere(REPLACEMENT, STRANGER), undefined)
    t.same(membership.members(), [record(1n), record(2n), { ...record(OLD, true), id: NEW, name: '' }])
  }
  t.equal(state.changes, 2)
})

t.test('with etcd members nobody is replaced or rebuilt', async (t) => {
  const { replacements, state } = setup(THREE, [])
  t.equal(await replacements.rebuild(1n as MemberId), true)
  state.etcd = true
  matches(t, await replacements.replaceHere(REPLACEMENT, STRANGER), { message: /etcd members/ })
  t.equal(await replacements.rebuild(1n as MemberId), false)
  t.equal(await replacements.rebuildHere(), errors.corrupt)
  t.equal(state.changes, 0)
})

t.test('the next leader completes a replacement whose leader failed between the two changes', async (t) => {
  const { membership, replacements, state } = setup(THREE, [OLD], 1)
  t.equal(await replacements.replaceHere(REPLACEMENT, STRANGER), errors.leaderChanged)
  t.equal(membership.size, 2)
  state.submits = Infinity
  t.equal(await replacements.replaceHere(REPLACEMENT, STRANGER), undefined)
  t.equal(membership.get(NEW)?.isLearner, true)
})

t.test('refusals come before any change', async (t) => {
  const cases: [string, ReturnType<typeof setup>, object][] = [
    ['the member is active', setup(THREE, []), errors.unhealthy],
    ['the others have no quorum', setup(THREE, [2n, OLD]), errors.unhealthy],
    ['a cluster of two', setup([record(1n), record(OLD)]), errors.unhealthy],
    ['there is a learner already', setup([...THREE, record(4n, true)]), errors.tooManyLearners],
    [
      'an operator gave its URLs to another',
      setup([...THREE.slice(0, 2), { ...record(5n), peerUrls: [urlOf(3n)] }]),
      errors.peerUrlsExist,
    ],
  ]
  for (const [name, { membership, replacements, state }, refusal] of cases) {
    const before = membership.members()
    t.equal(await replacements.replaceHere(REPLACEMENT, STRANGER), refusal, name)
    t.same(membership.members(), before, name)
    t.equal(state.changes, 0, name)
  }
  const follower = setup(THREE)
  follower.state.leads = false
  t.equal(await follower.replacements.replaceHere(REPLACEMENT, STRANGER), errors.notLeader)
  const removed = setup(THREE)
  removed.membership.remove(NEW)
  t.equal(
    await removed.replacements.replaceHere(REPLACEMENT, STRANGER),
    errors.memberNotFound,
    'an operator removed the new one',
  )
  t.equal(removed.state.changes, 0)
})

t.test('a corrupt learner can be replaced too', async (t) => {
  const { membership, replacements } = setup([record(1n), record(2n), record(OLD, true)])
  t.equal(await replacements.replaceHere(REPLACEMENT, STRANGER), undefined)
  t.same(
    membership.members().map(({ id }) => id),
    [1n, 2n, NEW],
  )
})

t.test('an old id that is not listed needs credentials', async (t) => {
  const { replacements, state } = setup(THREE, [9n])
  const unknown = { oldId: 9n as MemberId, newId: NEW, peerUrls: [urlOf(9n)] }
  for (const peerUrls of [unknown.peerUrls, []])
    t.equal(await replacements.replaceHere({ ...unknown, peerUrls }, STRANGER), errors.permissionDenied)
  t.equal(state.changes, 0)
  t.equal(await replacements.replaceHere(unknown, TRUSTED), undefined)
})
