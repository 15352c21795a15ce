import t from 'tap'
import { containing } from '#support/match.ts'
import { errorOf, type Given, messages, mustRun } from '#support/server/config.ts'

/** Flag, its default in `etcd --help` of 3.4 or 3.5, and a value that asks for the feature. */
const REMOVED = [
  ['enable-v2', 'false', 'true'],
  ['experimental-enable-v2v3', '', '/v2'],
  ['proxy', 'off', 'readonly'],
  ['proxy-failure-wait', '5000', '1'],
  ['proxy-refresh-interval', '30000', '1'],
  ['proxy-dial-timeout', '1000', '1'],
  ['proxy-write-timeout', '5000', '1'],
  ['proxy-read-timeout', '0', '1'],
  ['discovery', '', 'https://discovery.example/token'],
  ['discovery-proxy', '', 'http://proxy.example'],
  ['debug', 'false', 'true'],
  ['log-output', 'default', 'stdout'],
  ['log-package-levels', '', 'etcdserver=DEBUG'],
] as const

const sourcesOf = (name: string, value: string): Given[] => [
  { argv: [`--${name}=${value}`] },
  { env: { [`ETCD_${name.toUpperCase().replaceAll('-', '_')}`]: value } },
  { file: `${name}: ${value}` },
  { file: `${name}: '${value}'` },
]

t.test('accepts the default of each removed flag from every source', async (t) => {
  for (const [name, initial] of REMOVED) {
    for (const given of sourcesOf(name, initial)) {
      const { lines, earlyLines } = mustRun(given)
      t.notMatch(messages(lines).join(), /unknown key|ignored a setting/, JSON.stringify(given))
      // As in etcd, every empty variable is reported.
      if (initial !== '') t.notMatch(messages(earlyLines).join(), /unrecognized/)
    }
  }
  const { lines } = mustRun({ argv: ['--proxy', 'off', '--enable-v2=0'] })
  t.ok(messages(lines).includes('warn --proxy was removed and has no effect.'))
  mustRun({ file: 'log-output: [default]' })
})

const ignoredIn = (given: Given): unknown =>
  mustRun(given).lines.find(({ level }) => level === 'error')?.fields['error']

t.test('refuses other values on the command line, and logs an error for those from elsewhere', async (t) => {
  for (const [name, initial, other] of REMOVED) {
    const [commandLine, ...others] = sourcesOf(name, other)
    const text = `--${name} is "${other}", but only "${initial}" is supported: `
    t.match(errorOf(commandLine!), containing(text))
    for (const given of others) t.match(ignoredIn(given), containing(text), JSON.stringify(given))
  }
  t.match(errorOf({ argv: ['--enable-v2'] }), /the v2 API was removed$/)
  t.match(ignoredIn({ file: 'proxy: on' }), /the v2 proxy was removed/)
  t.match(ignoredIn({ env: { ETCD_DEBUG: 'yes' } }), /--log-level=debug$/)
})

t.test("accepts etcd 3.5's default of --discovery-fallback", async () => {
  for (const given of sourcesOf('discovery-fallback', 'proxy')) mustRun(given)
})
