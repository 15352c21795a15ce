import assert from 'node:assert/strict'
import * as runner from 'node:test'
import { testEtcd } from 'quorate'
import { startService } from './service.js'

const { afterEach, test } = runner
const etcd = await testEtcd(runner)
const { client } = etcd

const open = []
const start = async (name, work) => {
  const service = await startService({ client, name, work })
  open.push(service)
  return { ...service, get: async (path) => (await fetch(service.url + path)).json() }
}
afterEach(async () => {
  await Promise.all(open.splice(0).map((service) => service.close()))
})

const until = async (holds) => {
  while (!(await holds())) await new Promise((resolve) => setTimeout(resolve, 5))
}

test('instances find each other, and those that are gone disappear', async () => {
  const [a, b] = [await start('a'), await start('b')]
  await until(async () => Object.keys(await a.get('/instances')).length === 2)
  assert.deepEqual(await a.get('/instances'), { a: a.url, b: b.url })
  await b.close()
  await until(async () => Object.keys(await a.get('/instances')).length === 1)
})

test('a changed setting counts at once', async () => {
  const a = await start('a')
  assert.equal((await a.get('/greeting')).text, 'hello')
  await client.put('config/greeting', 'good morning')
  await until(async () => (await a.get('/greeting')).text === 'good morning')
})

test('no visit is lost', async () => {
  const [a, b] = [await start('a'), await start('b')]
  const answers = await Promise.all(Array.from({ length: 30 }, (_, i) => (i % 2 ? a : b).get('/greeting')))
  assert.deepEqual(
    answers.map(({ visits }) => visits).sort((x, y) => x - y),
    Array.from({ length: 30 }, (_, i) => i + 1),
  )
})

test('one instance leads, and another one takes over', async () => {
  const led = []
  const work = (name) => (leadership) => {
    led.push(name)
    return leadership.ended()
  }
  const a = await start('a', work('a'))
  await until(() => led.length === 1)
  const b = await start('b', work('b'))
  assert.deepEqual(await b.get('/leader'), { name: 'a' })
  await a.close()
  await until(() => led.length === 2)
  assert.deepEqual(led, ['a', 'b'])
})

test('an instance that has lost its lease registers again', async () => {
  const a = await start('a')
  await etcd.clock.advance(20_000)
  await until(async () => (await client.get('instances/a'))?.value === a.url)
})

test('one instance migrates at a time', async () => {
  const [a, b] = [await start('a'), await start('b')]
  const lock = await client.lock('migration')
  assert.deepEqual(await a.get('/migrate'), { state: 'busy' })
  await lock.release()
  assert.deepEqual(await b.get('/migrate'), { state: 'done', version: 1 })
})
