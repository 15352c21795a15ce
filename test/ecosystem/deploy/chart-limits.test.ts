// The chart's value `limits`: the rendered file against the server's parser, and against a running member.
import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import t, { type Test } from 'tap'
import { parseFailure } from '#src/base/index.ts'
import { FILE_BYTES_MAX } from '#src/server/limits/limits.ts'
import { parseRules } from '#src/server/limits/rules.ts'
import { matches } from '#support/match.ts'
import { Operator } from '../../integration/inspect/support.ts'
import { missing } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { VALUES } from './chart-values.ts'
import { CHART, helm } from './helm.ts'
import { checkMembers, parseManifests } from './manifests.ts'

const skip = missing('helm')
const template = (values: object, ...flags: readonly string[]) => helm(['template', 'etcd', CHART, ...flags], values)

/** Returns the members' StatefulSet, and the path and content of their limits file. */
function render(t: Test, values: object, ...flags: readonly string[]) {
  const { stdout, stderr } = template(values, '--namespace=store', ...flags)
  t.equal(stderr, '')
  const all = parseManifests(t, stdout)
  const path = checkMembers(t, all).flags['quorate-limits-file']
  const set = all.find(({ kind }) => kind === 'StatefulSet')!
  const { containers, volumes } = set.spec.template!.spec
  const mount = containers[0]!.volumeMounts!.find(({ mountPath }) => mountPath === posix.dirname(path))
  t.equal(mount?.subPath, undefined, 'Kubernetes updates the mount')
  const source = volumes?.find(({ name }) => name === mount?.name)?.configMap?.name
  const map = all.find(({ kind, metadata }) => kind === 'ConfigMap' && metadata.name === source)
  return { set, path, content: map?.data?.[posix.basename(path)] }
}

t.test('a change of the limits reaches a running member, and changes no pod', { skip }, async (t) => {
  const none = render(t, {})
  const one = render(t, { limits: { events: { prefix: '/events/', keys: { hard: 1 } } } })
  const removed = render(
    t,
    { limits: { events: { prefix: '/events/', keys: { hard: 1 } } } },
    '--set=limits.events=null',
  )
  t.same([one.set, removed.set], [none.set, none.set])

  // The kubelet writes a new directory, and replaces a link to it.
  const workbench = new Workbench(t)
  const volume = workbench.directory()
  const name = posix.basename(none.path)
  const project = (version: string, content: string | undefined): void => {
    mkdirSync(join(volume, version))
    writeFileSync(join(volume, version, name), content!)
    symlinkSync(version, join(volume, '..next'))
    renameSync(join(volume, '..next'), join(volume, '..data'))
  }
  project('..1', none.content)
  symlinkSync(`..data/${name}`, join(volume, name))
  const server = await workbench.start('quorate', { flags: [`--quorate-limits-file=${join(volume, name)}`] })
  const client = await new Operator(workbench, server.endpoint).connect()
  let keys = 0
  const put = (): Promise<string> => client.put(`/events/${keys++}`, 'v').then(() => '', String)
  t.same([await put(), await put()], ['', ''])
  project('..2', one.content)
  await waitFor('the limit', async () => (await put()).includes('limit "events" exceeded'), { intervalMs: 100 })
  project('..3', removed.content)
  await waitFor('its removal', async () => (await put()) === '', { intervalMs: 100 })
})

t.test('the chart accepts the rules that the server accepts, and no others', { skip }, (t) => {
  const prefix = (fields: object): object => ({ a: { prefix: '/a/', ...fields } })
  const rate = { 'requests-per-second': { hard: 10 } }
  const many = (count: number, rule: object): object =>
    Object.fromEntries(Array.from({ length: count }, (_, i) => [`rule-${i}`, rule]))
  const cases: readonly object[] = [
    (VALUES['limits'] as { limits: object }).limits,
    prefix({ bytes: { soft: 2_000_000, hard: 8_589_934_592 }, keys: { hard: '1000000' } }),
    prefix({ bytes: { soft: '1000 KB', hard: '1.5MiB' } }),
    prefix({ bytes: { soft: '1kiB', hard: '1KB' } }),
    prefix({ bytes: { soft: '1GiB', hard: '500MiB' } }),
    prefix({ bytes: { hard: '500 megabytes' } }),
    prefix({ keys: { hard: '1k' } }),
    prefix({ keys: { hard: -1 } }),
    prefix({ keys: { hard: 1.5 } }),
    prefix({ keys: { max: 1 } }),
    prefix({ keys: {} }),
    prefix({ keys: 1 }),
    prefix({ key: { hard: 1 } }),
    prefix({ keys: { hard: 1 }, user: 'a' }),
    prefix({}),
    prefix({ 'writes-per-second': { soft: 10, hard: 20 } }),
    prefix(rate),
    { a: { address: '10.0.0.0/8', ...rate } },
    { 'a/b': { user: 'a', ...rate } },
    { 123: { user: 'yes', agent: '{{ a }}: #b\n', ...rate } },
    { a: { user: 'a*b', ...rate } },
    { a: { user: 'a' } },
    { a: rate },
    many(64, { user: 'a', ...rate }),
    many(65, { user: 'a', ...rate }),
    many(40, { prefix: 'p'.repeat(1000), keys: { hard: 1 } }),
  ]
  for (const limits of cases) {
    const file = Buffer.from(JSON.stringify(limits))
    const wanted = file.length > FILE_BYTES_MAX ? parseFailure('the file is too large') : parseRules(file)
    const name = JSON.stringify(limits).slice(0, 100)
    if (wanted.ok) {
      const rendered = parseRules(Buffer.from(render(t, { limits }).content!))
      const sorted = (rules: typeof rendered) =>
        rules.ok && [...rules.value.prefixes, ...rules.value.clients].sort((a, b) => a.name.localeCompare(b.name))
      t.same(sorted(rendered), sorted(wanted), name)
    } else matches(t, template({ limits }), { code: 1, stderr: /limits|propertyName/ }, `${name}: ${wanted.error}`)
  }
  t.end()
})

t.test('a limits file in extraArgs or extraEnvVars stays in use', { skip }, (t) => {
  for (const own of [
    { extraArgs: ['--quorate-limits-file=/own/limits'] },
    { extraEnvVars: [{ name: 'ETCD_QUORATE_LIMITS_FILE', value: '/own/limits' }] },
  ]) {
    matches(t, render(t, own), { path: '/own/limits', content: undefined })
    t.match(template({ ...own, ...VALUES['limits'] }).stderr, /limits has no effect/)
  }
  t.end()
})
