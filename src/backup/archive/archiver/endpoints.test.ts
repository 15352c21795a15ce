import t from 'tap'
import { Endpoints, EndpointTurn } from './endpoints.js'

t.test('members take turns, learned ones too, and each address counts once', async (t) => {
  const endpoints = new Endpoints(['a:1', 'http://b:1'])
  const turn = new EndpointTurn(endpoints)
  const other = new EndpointTurn(endpoints)
  t.same([turn.next(), other.next(), turn.next(), turn.next()], ['a:1', 'a:1', 'http://b:1', 'a:1'])
  t.equal(endpoints.learn([]), false)
  t.equal(endpoints.learn(['http://a:1', 'http://c:1']), true)
  t.equal(endpoints.learn(['http://a:1', 'http://c:1']), false)
  t.same([turn.next(), turn.next(), turn.next()], ['http://b:1', 'http://c:1', 'a:1'])
  endpoints.learn(['http://d:1'])
  t.same([turn.next(), turn.next(), turn.next()], ['http://b:1', 'http://d:1', 'a:1'])
})
