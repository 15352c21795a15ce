import t from 'tap'
import { Endpoints, EndpointRotation } from './endpoints.js'

t.test('members take turns, learned ones too, and each address counts once', async (t) => {
  const endpoints = new Endpoints(['a:1', 'http://b:1'])
  const rotation = new EndpointRotation(endpoints)
  const other = new EndpointRotation(endpoints)
  t.same([rotation.next(), other.next(), rotation.next(), rotation.next()], ['a:1', 'a:1', 'http://b:1', 'a:1'])
  t.equal(endpoints.learn([]), false)
  t.equal(endpoints.learn(['http://a:1', 'http://c:1']), true)
  t.equal(endpoints.learn(['http://a:1', 'http://c:1']), false)
  t.same([rotation.next(), rotation.next(), rotation.next()], ['http://b:1', 'http://c:1', 'a:1'])
  endpoints.learn(['http://d:1'])
  t.same([rotation.next(), rotation.next(), rotation.next()], ['http://b:1', 'http://d:1', 'a:1'])
})
