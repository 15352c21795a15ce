import t from 'tap'
import { recordOf } from '#support/server/bootstrap.ts'
import { EMPTY_BYTES, memberId } from '../../base/index.ts'
import { computeMemberId } from '../../proto/index.ts'
import { loadConfig } from '../config/index.ts'
import { copiedDiskError, configuredCluster } from './copied-disk.ts'
import type { ReplacementRecord } from './replacement-record.ts'

/** As releases before 0.9.0 wrote it. */
const NAMELESS = {
  ...recordOf('replacing', 'lost'),
  oldId: computeMemberId(['http://first:1'], 'etcd-cluster'),
  peerUrls: ['http://a:1'],
  others: [{ id: memberId(2n), urls: ['http://b:1'] }],
}
const NAMED = { ...NAMELESS, otherNames: ['b'] }
const AT = '--initial-advertise-peer-urls='
const ELSEWHERE = `${AT}http://new:1`
const ALONE = `${ELSEWHERE} --initial-cluster=a=http://new:1`

const CASES: readonly [string, boolean, string, ReplacementRecord?][] = [
  ['other URLs, and alone', true, ALONE],
  ['the state existing', true, `${ALONE} --initial-cluster-state=existing`],
  ['no list', true, ELSEWHERE],
  ['a list of strangers', true, `${ALONE},s=http://s:1`],
  ['a member listed by its URL', false, `${ALONE},s=http://b:1`],
  ['a member listed by its name', false, `${ALONE},b=http://s:1`],
  ['one of the listed URLs', false, `${ELSEWHERE},http://a:1`],
  ['the URL from before a member update', false, `${AT}http://first:1`],
  ['no stated URL', false, '--initial-cluster-state=new'],
  ['the state auto', false, `${ALONE} --initial-cluster-state=auto`],
  ['the state join', false, `${ALONE},s=http://s:1 --initial-cluster-state=join`],
  ['discovery', false, `${ELSEWHERE} --discovery-srv=example.com`],
  ['alone, by a record without names', true, ALONE, NAMELESS],
  ['not alone, by a record without names', false, `${ALONE},b=http://s:1`, NAMELESS],
]

for (const [name, isCopy, flags, record = NAMED] of CASES) {
  const loaded = loadConfig(['--name=a', ...flags.split(' ')], {}, () => EMPTY_BYTES)
  if (loaded.kind !== 'run') throw new Error(`wrong flags: ${flags}`)
  t.equal(copiedDiskError(configuredCluster(loaded.config), record) !== undefined, isCopy, name)
}
