import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { type ObjectWithParents, planWriteStages } from './undelete-order.ts'

interface Thing extends ObjectWithParents<Thing> {
  readonly owners: Thing[]
}

const DIRECTORIES = ['persistentvolumeclaims/', 'pods/', 'secrets/', 'statefulsets/']

t.test('each object is written once, after its parents or with the leader of its group', async (t) => {
  const random = seededRandom()
  const wrong = []
  for (let round = 0; round < 300; round++) {
    const namespace: Thing = { key: 'n', directory: 'namespaces/', containers: [], owners: [] }
    const things = [namespace]
    for (let i = 0; i < 20; i++) {
      const owners = [...new Set(Array.from({ length: random.below(3) }, () => random.pick(things)))]
      things.push({
        key: `${i}`,
        directory: random.pick(DIRECTORIES),
        containers: random.chance(70) ? [namespace] : [],
        owners,
      })
    }
    const written = new Set<Thing>()
    const stages = planWriteStages(things.toReversed())
    for (const groups of stages) {
      for (const group of groups)
        for (const thing of group)
          if ([...thing.containers, ...thing.owners].some((one) => !written.has(one) && one !== group[0]))
            wrong.push(round)
      for (const thing of groups.flat()) written.add(thing)
    }
    if (written.size !== things.length || stages.flat(2).length !== things.length) wrong.push(round)
  }
  t.same(wrong, [])
})

t.test('owners that form a cycle get a turn too', async (t) => {
  const [a, b] = ['a', 'b'].map((key): Thing => ({ key, directory: 'pods/', containers: [], owners: [] })) as [
    Thing,
    Thing,
  ]
  a.owners.push(b)
  b.owners.push(a)
  t.same(
    planWriteStages([a, b])
      .flat(2)
      .map(({ key }) => key),
    ['a', 'b'],
  )
})
