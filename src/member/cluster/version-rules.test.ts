import t from 'tap'
import { type VersionDecision, decideVersion, parseTargetVersion } from './version-rules.ts'

t.test('a target has two or three numbers, of which only major and minor count', async (t) => {
  const rows = [
    ['3.6', '3.6.0'],
    ['3.6.14', '3.6.0'],
    ['3.6.0-rc.1+build.7', '3.6.0'],
    ['3.6.0-', '3.6.0'],
    ['03.06', '3.6.0'],
    ['3.9223372036854775808', undefined],
    ...['', '3', '3.', '3.6.', '3.6.1.2', 'v3.6', ' 3.6', '3.6\n', '3.6.0-a..b', '-3.6', '3.6.x'].map((text) => [
      text,
      undefined,
    ]),
  ] as const
  for (const [text, expected] of rows) t.equal(parseTargetVersion(text!), expected, JSON.stringify(text))
})

t.test('the version rises with the lowest member, and falls by one minor version in a downgrade', async (t) => {
  const stay: VersionDecision = { kind: 'stay' }
  const to = (version: string): VersionDecision => ({ kind: 'change', to: version })
  const rows: [string, string, string | undefined, VersionDecision][] = [
    ['3.6.0', '3.7.0', undefined, to('3.7.0')],
    ['3.7.0', '3.6.0', undefined, stay],
    ['3.7.0', '4.0.0', undefined, stay],
    ['3.7.0', '3.7.0', '3.6.0', to('3.6.0')],
    ['3.6.0', '3.7.0', '3.6.0', stay],
    ['3.6.0', '3.6.0', '3.6.0', stay],
    ['3.7.0', '3.7.0', '3.5.0', { kind: 'invalid-target', of: 'cluster-version', from: '3.7.0' }],
    ['3.6.0', '3.7.0', '3.5.0', { kind: 'invalid-target', of: 'minimal-server-version', from: '3.7.0' }],
  ]
  for (const [decided, lowest, target, expected] of rows) {
    t.same(decideVersion(decided, lowest, target), expected, `${decided} ${lowest} ${target}`)
  }
})
