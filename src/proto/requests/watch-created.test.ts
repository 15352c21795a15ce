import t from 'tap'
import { createdRevision } from './watch-created.ts'

const NODE = 'grpc-node-js/1.14.7'
const JAVA = 'grpc-java-netty/1.70.0'

const revisionFor = (headers: Record<string, string>, startRevision: number, progressNotify: boolean): number =>
  createdRevision(new Map(Object.entries(headers)), { startRevision, progressNotify }, 9)

t.test('only clients that resume from the header get the revision before their start', async (t) => {
  for (const [client, headers, progressNotify, expected] of [
    ['etcd3', { 'user-agent': NODE }, true, 3],
    ['etcd3 with a name', { 'user-agent': `billing ${NODE}` }, true, 3],
    ['jetcd', { 'user-agent': JAVA }, false, 3],
    ['jetcd that requires a leader', { 'user-agent': JAVA, hasleader: 'true' }, true, 3],
    ['our client', { 'user-agent': NODE, hasleader: 'true' }, true, 9],
    ['our proxy', {}, true, 9],
    ['plain grpc-js', { 'user-agent': NODE }, false, 9],
    ['Go', { 'user-agent': 'grpc-go/1.70.0' }, true, 9],
  ] as const)
    t.equal(revisionFor(headers, 4, progressNotify), expected, client)
})

t.test('a watch that does not start in the past gets the current revision', async (t) => {
  t.same(
    [-1, 0, 1, 9, 10, 11].map((start) => revisionFor({ 'user-agent': JAVA }, start, false)),
    [9, 9, 0, 8, 9, 9],
  )
})
