import { resolve, sep } from 'node:path'
import t from 'tap'
import { FLAG_GROUPS, optionName, urlTexts } from '../config/index.ts'
import { embeddedConfig } from './options.ts'

t.test('every path of a configuration is absolute', async (t) => {
  const names = FLAG_GROUPS.flatMap(({ flags }) => Object.keys(flags)).filter(
    (name) => /-(file|dir|cert|cacert|keys?|from|audit-output)$/.test(name) && name !== 'config-file',
  )
  const options = Object.fromEntries(names.map((name) => [optionName(name), `relative/${name}`]))
  const urls = { listenClientUrls: 'https://127.0.0.1:1', listenPeerUrls: 'https://127.0.0.1:2' }
  const authToken = 'jwt,sign-method=RS256,pub-key=relative/public,priv-key=relative/private'
  const { flags, startFields: _, ...derived } = embeddedConfig({ ...options, ...urls, authToken })
  t.equal(JSON.stringify(derived).match(/"relative[^"]*/g), null)
  const all = JSON.stringify([flags, derived])
  for (const name of [...names, 'public', 'private'])
    t.ok(all.includes(JSON.stringify(resolve('relative', name))), name)
})

t.test('URLs, missing paths and steps to a parent keep their spelling', async (t) => {
  const config = embeddedConfig({
    listenClientUrls: 'unixs://etcd:1',
    certFile: 'cert',
    quorateAuditOutput: 'unix:audit',
    quorateRestoreFrom: 's3://bucket/prefix',
    trustedCaFile: ['link', '..', 'ca.crt'].join(sep),
  })
  t.same(urlTexts(config.listenClientUrls), ['unixs://etcd:1'])
  t.same(config.audit?.output, { socket: { path: 'audit' } })
  t.equal(config.restoreFrom, 's3://bucket/prefix')
  t.equal(config.encryptionKeys, '')
  t.equal(config.tls.client.trustedCaFile, [resolve('link'), '..', 'ca.crt'].join(sep))
})
