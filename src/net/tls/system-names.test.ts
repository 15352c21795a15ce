import dns from 'node:dns/promises'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { syncBuiltinESMExports } from 'node:module'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { temporaryDirectory } from '#support/host.js'
import { systemNames } from './client-names.js'

/** Replaces the system's resolver. The test answers the lookups that have begun. */
function heldLookups(t: Test) {
  const begun: { name: string; resolve(found: { address: string }[]): void; reject(error: Error): void }[] = []
  const { lookup } = dns
  const use = (replacement: unknown): void => {
    Object.assign(dns, { lookup: replacement })
    syncBuiltinESMExports()
  }
  use((name: string) => new Promise((resolve, reject) => begun.push({ name, resolve, reject })))
  t.teardown(() => use(lookup))
  return begun
}

t.test('runs one forward lookup at a time, also after a failure', async (t) => {
  const begun = heldLookups(t)
  const names = systemNames()
  const [first, second] = [names.addresses('a.test'), names.addresses('b.test')]
  await nextTurn()
  t.same(
    begun.map(({ name }) => name),
    ['a.test'],
  )
  begun[0]!.reject(Object.assign(new Error('getaddrinfo'), { code: 'ENOTFOUND' }))
  await t.rejects(first, { message: 'lookup a.test: no such host' })
  await nextTurn()
  begun[1]!.resolve([{ address: '192.0.2.1' }, { address: '192.0.2.2' }])
  t.same(await second, ['192.0.2.1', '192.0.2.2'])
})

t.test('refuses a lookup while 16 wait', async (t) => {
  const begun = heldLookups(t)
  const names = systemNames()
  const waiting = Array.from({ length: 16 }, () => names.addresses('a.test'))
  await t.rejects(names.addresses('b.test'), { message: 'lookup b.test: too many lookups' })
  await nextTurn()
  begun[0]!.resolve([])
  await waiting[0]
  const admitted = names.addresses('c.test')
  for (let i = 1; i <= 16; i++) {
    await nextTurn()
    begun[i]!.resolve([{ address: begun[i]!.name }])
  }
  t.same(await admitted, ['c.test'])
})

t.test('an address has every name of its lines in the hosts file', async (t) => {
  const hosts = join(temporaryDirectory(t), 'hosts')
  writeFileSync(hosts, '# 127.0.0.1 no\n127.0.0.1\tm1.etcd.test m1 # nor\n127.0.0.2 other\n\n127.0.0.1 again\n')
  t.same(await systemNames(hosts).reverse('127.0.0.1'), ['m1.etcd.test', 'm1', 'again'])
})
