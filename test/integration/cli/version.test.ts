// The version and the commit: how the build finds them, and where the program shows them.
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import type { Build } from '#src/base/index.ts'
import { containing, matches } from '#support/match.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { missing, repositoryRoot } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'
import { bundledBuild } from './build.ts'
import { nodeVersionOfProgram } from '../../support/program.ts'

interface VersionScript {
  buildOf(root: string, env: Readonly<Record<string, string>>): Build
  hasOtherCommit(output: string, build: Build): boolean
}

const scriptIn = async (root: string): Promise<VersionScript> =>
  (await import(pathToFileURL(join(root, 'scripts/bundle/version.mjs')).href)) as VersionScript

const { version, commit } = bundledBuild()

t.test('finds the commit in a clone, an archive or a variable', { skip: missing('git', 'tar') }, async (t) => {
  const root = new Workbench(t).directory()
  const settings = ['user.name=test', 'user.email=', 'commit.gpgsign=false'].flatMap((pair) => ['-c', pair])
  // Under a git hook, the variables GIT_* would name the real repository.
  for (const name of Object.keys(process.env)) if (name.startsWith('GIT_')) Reflect.deleteProperty(process.env, name)
  const git = (...args: string[]) => execFileSync('git', [...settings, ...args], { cwd: root, encoding: 'utf8' })
  const commitAll = (): string => {
    git('add', '.')
    git('commit', '-q', '-m', 'change')
    return git('rev-parse', 'HEAD').slice(0, 8)
  }
  cpSync(join(repositoryRoot, 'scripts/bundle'), join(root, 'scripts/bundle'), { recursive: true })
  writeFileSync(join(root, 'package.json'), '{"version":"1.2.3"}')
  const { buildOf, hasOtherCommit } = await scriptIn(root)
  const withoutGit = buildOf(root, {})
  t.same(withoutGit, { version: '1.2.3', commit: 'unknown' })
  t.equal(buildOf(root, { QUORATE_COMMIT: `${'ab'.repeat(20)}-dirty` }).commit, 'abababab-dirty')
  t.throws(() => buildOf(root, { QUORATE_COMMIT: 'two words' }), /QUORATE_COMMIT is "two words"/)

  git('init', '-q')
  const first = commitAll()
  writeFileSync(join(root, 'build.json'), JSON.stringify(buildOf(root, {})))
  t.equal(buildOf(root, {}).commit, first, 'an untracked file outside of the sources is not a change')
  t.notOk(hasOtherCommit(root, buildOf(root, {})))
  t.notOk(hasOtherCommit(root, withoutGit), 'a copy without git keeps its stamp')
  writeFileSync(join(root, 'scripts/new.mjs'), '')
  t.equal(buildOf(root, {}).commit, `${first}-dirty`, 'a new source')
  const second = commitAll()
  t.ok(hasOtherCommit(root, buildOf(root, {})), 'a new commit makes the bundle stale')

  const unpacked = join(root, 'unpacked')
  mkdirSync(unpacked)
  git('archive', '-o', 'sources.tar', 'HEAD')
  execFileSync('tar', ['-xf', '../sources.tar'], { cwd: unpacked })
  writeFileSync(join(root, 'package.json'), '{"version":"1.2.4"}')
  t.equal(buildOf(root, {}).commit, `${second}-dirty`, 'a changed file')
  commitAll()
  t.equal((await scriptIn(unpacked)).buildOf(unpacked, {}).commit, second, 'an archive inside another clone')
})

t.test('--version and the command version name the release', async (t) => {
  const workbench = new Workbench(t)
  matches(t, JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')), { version })
  const own = [`quorate Version: ${version}`, `quorate Commit: ${commit}`]
  const lines = (await quorateCommand(workbench, ['--version'])).stdout.trimEnd().split('\n')
  t.same([lines[0], ...lines.slice(4)], ['etcd Version: 3.7.3', ...own])
  t.same((await quorateCommand(workbench, ['version'])).stdout.split('\n').slice(0, 2), own)
  const { stdout } = await quorateCommand(workbench, ['version', '-w', 'json'])
  matches(t, JSON.parse(stdout), { version, commit, etcdVersion: '3.7.3', nodeVersion: nodeVersionOfProgram() })
  const library = readFileSync(join(repositoryRoot, 'bundle/library.cjs'), 'utf8')
  t.ok(library.includes(`"${commit}"`) && !library.includes('QUORATE_COMMIT'), 'the library has the stamp too')
})

t.test('a member names its release in the start line, a metric and status', async (t) => {
  const workbench = new Workbench(t)
  const member = (await workbench.startCluster({ size: 1 })).members[0]!
  t.match(member.log, containing(`"git-sha":"quorate","quorate-version":"${version}","quorate-commit":"${commit}"`))
  const metrics = await (await fetch(`${member.clientUrl}/metrics`)).text()
  t.match(metrics, containing(`\nquorate_build_info{commit="${commit}",version="${version}"} 1\n`))
  const status = ['status', `--endpoints=${member.endpoint}`]
  t.match((await quorateCommand(workbench, status)).stdout, containing(` quorate ${version} (${commit}) `))
  matches(t, JSON.parse((await quorateCommand(workbench, [...status, '-w', 'json'])).stdout), {
    members: [{ version: '3.7.3', program: 'quorate', build: { version, commit } }],
  })
})
