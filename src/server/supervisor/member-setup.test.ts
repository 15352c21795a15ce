import t from 'tap'
import { temporaryDirectory } from '#support/host.ts'
import { deriveCertificates } from './certificates.ts'
import { buildMemberSetup } from './member-setup.ts'
import { topologyOf } from './topology.ts'

t.test('only a member with peers uses the witness', async (t) => {
  const secret = 's'.repeat(32)
  const certificates = await deriveCertificates([secret], ['a'])
  const given = { dataDir: temporaryDirectory(t), quorateWitness: 's3://bucket/prefix' }
  const hasFlag = (peers?: string): boolean => {
    const topology = topologyOf({ address: 'a:2379', peers, secret })
    return buildMemberSetup(topology, topology.own!, given, certificates).flags.join().includes('witness')
  }
  t.same([hasFlag('a:2379,b:2379'), hasFlag()], [true, false])
})
