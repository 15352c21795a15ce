// Texts that earlier releases write to their data directories and send to each other. They must never change.
import t from 'tap'
import { decodeReplacementRecord, encodeReplacementRecord } from '../replacement-record.ts'
import { ARCHIVE_UNREAD, clusterIdOf } from './decide.ts'
import {
  decodeProbeResponse,
  decodeBootstrap,
  decodeClusterRecord,
  encodeProbeResponse,
  encodeBootstrap,
  encodeClusterRecord,
} from './codec.ts'

const PLAN = '{"token":"t","founders":["http://a:1,http://a:2","http://b:1"],"expected":2,"from":""}'
const BOOTSTRAP =
  `{"plan":${PLAN},"founders":[{"name":"a","place":"http://a:1,http://a:2","nonce":"0a"},` +
  '{"name":"b","place":"http://b:1","nonce":"0b"}]}'

const indented = (json: string): string => JSON.stringify(JSON.parse(json), undefined, 2)

t.test('member/place.json, and the cluster id that follows from it', async (t) => {
  const bootstrap = decodeBootstrap(BOOTSTRAP)!
  t.equal(encodeBootstrap(bootstrap), indented(BOOTSTRAP))
  t.equal(clusterIdOf(bootstrap), '2367f98c0e0b1d9a')
})

t.test('responses of /quorate/place', async (t) => {
  const head = '"name":"b","place":"http://b:1"'
  const empty = `{${head},"stage":{"kind":"empty","plan":${PLAN},"nonce":"0b"}`
  for (const text of [
    `${empty},"remembers":"1f","onlyJoins":true}`,
    `{${head},"stage":{"kind":"agreed","beginning":${BOOTSTRAP}}}`,
    `{${head},"stage":{"kind":"begun","beginning":${BOOTSTRAP}}}`,
    `{${head},"stage":{"kind":"led","clusterId":"1f","hasLeader":true,"token":{"flag":"t","proven":"u"}}}`,
  ]) {
    t.equal(encodeProbeResponse(decodeProbeResponse(text)!), text)
  }
  t.equal(
    encodeProbeResponse({ ...decodeProbeResponse(`${empty}}`)!, onlyJoins: false }),
    `${empty},"onlyJoins":false}`,
  )
  t.equal(ARCHIVE_UNREAD, 'an archive that it has not read yet')
})

t.test('member/cluster.json and /quorate/cluster', async (t) => {
  const text = '{"clusterId":"1f","flag":"t","proven":"u","hasData":true,"removals":[["a1",true],["b2",false]]}'
  t.equal(encodeClusterRecord(decodeClusterRecord(text)!), text)
})

t.test('member/rebuild.json', async (t) => {
  const text = indented(
    '{"stage":"replacing","reason":"damaged","beganMs":5,"clusterId":"1f","oldId":"a1","newId":"b2",' +
      '"peerUrls":["http://a:1"],"isVoter":true,"others":[{"id":"c3","urls":["http://c:1"]}]}',
  )
  t.equal(encodeReplacementRecord(decodeReplacementRecord(text)!), text)
})
