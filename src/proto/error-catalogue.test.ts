import t from 'tap'
import { DISK_STALLED, errors, exceededLimitOf, limitExceeded } from './error-catalogue.ts'

t.test('the texts that programs read are those that released members send', async (t) => {
  t.equal(DISK_STALLED, 'disk stalled: ')
  t.strictSame(limitExceeded('app', { hard: 200, resource: 'writes-per-second' }), {
    code: 8,
    message: 'etcdserver: limit "app" exceeded: at most 200 writes per second',
  })
})

t.test('reads the limit of a refusal, whatever the name of its rule', async (t) => {
  for (const rule of ['app', 'a" exceeded: at most 1 writes per second'])
    for (const limit of [
      { hard: 0, resource: 'requests-per-second' },
      { hard: 500, resource: 'keys' },
    ])
      t.strictSame(exceededLimitOf(limitExceeded(rule, limit).message), limit)
  t.equal(exceededLimitOf(errors.noSpace.message), undefined)
})
