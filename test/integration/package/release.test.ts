// Checks the files that a release depends on: one version everywhere, and valid workflows.
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { parse } from 'yaml'
import { containing, matches } from '#support/match.ts'
import { missing, mustFindTool, repositoryRoot } from '../../support/repository.ts'

const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8')
const { version, engines } = JSON.parse(read('package.json')) as { version: string; engines: { node: string } }

/** Matches the version in the name of a package file or an image. */
const NAMED_VERSION = /(?:\bquorate(?:-client)?-|registry\.example\/(?:quorate|etcd):)(\d+\.\d+\.\d+)/g

t.test('the changelog and the chart have the version of package.json', async (t) => {
  t.equal(/^## (\S+)/m.exec(read('CHANGELOG.md'))?.[1], version, 'CHANGELOG.md')
  matches(t, parse(read('deploy/helm/quorate/Chart.yaml')), { version, appVersion: version }, 'Chart.yaml')
})

const skip = spawnSync('git', ['rev-parse'], { cwd: repositoryRoot }).status !== 0 && 'not a git repository'

t.test('the manual and the manifests name the version of package.json', { skip }, async (t) => {
  const paths = execFileSync('git', ['ls-files', '*.md', '*.yaml'], { cwd: repositoryRoot, encoding: 'utf8' })
  const isStale = (path: string): boolean =>
    [...read(path).matchAll(NAMED_VERSION)].some(([, named]) => named !== version)
  t.same(paths.trim().split('\n').filter(isStale), [])
})

t.test("a clone has LF, whatever git's settings are", { skip }, async (t) => {
  const args = ['-c', 'core.autocrlf=true', 'cat-file', '--filters', 'HEAD:src/main.ts']
  t.notMatch(execFileSync('git', args, { cwd: repositoryRoot, encoding: 'utf8' }), '\r')
})

t.test('the workflow tests the oldest supported Node.js', async (t) => {
  const oldest = engines.node.replace('>=', '')
  t.match(read('README.md'), containing(`Node.js ${oldest} or later`))
  const { steps } = parse(read('.github/workflows/test.yml')).jobs.quick
  t.same(
    steps.flatMap((step: { with?: Record<string, unknown> }) => step.with?.['node-version'] ?? []),
    [oldest],
  )
})

interface Job {
  readonly needs?: string[]
  readonly steps: { run?: string }[]
}
const jobOf = (workflow: string, name: string): Job =>
  (parse(read(`.github/workflows/${workflow}.yml`)) as { jobs: Record<string, Job> }).jobs[name]!
const commandsOf = ({ steps }: Job): string[] => steps.flatMap(({ run }) => run ?? [])

t.test('pull requests run the gate without skips', async (t) => {
  t.hasOwnProp((parse(read('.github/workflows/test.yml')) as { on: object }).on, 'pull_request')
  t.ok(commandsOf(jobOf('test', 'gate')).includes('.ci/run --forbid-skips'))
})

t.test('nothing is published before the tests and the check of Node.js', async (t) => {
  t.ok(commandsOf(jobOf('release', 'files')).includes('scripts/release.sh check-node'))
  t.same(jobOf('release', 'publish').needs, ['files', 'tests', 'images'])
})

t.test('actionlint accepts the workflows', { skip: missing('actionlint') }, async (t) => {
  const files = readdirSync(join(repositoryRoot, '.github/workflows')).map((name) => `.github/workflows/${name}`)
  const { status, stdout, stderr } = spawnSync(mustFindTool('actionlint'), files, {
    cwd: repositoryRoot,
    encoding: 'utf8',
  })
  t.equal(status, 0, stdout + stderr)
})
