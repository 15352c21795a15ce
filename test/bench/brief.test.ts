// Runs every program of bench/ with --brief, so that none rots unnoticed. No figure is judged.
//
// Runs: release
// Needs: etcd 3.7, etcdctl 3.7, etcdutl 3.7, go, openssl, minio
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { repositoryRoot } from '../support/repository.ts'
import { Workbench } from '../support/workbench.ts'

const BENCH = join(repositoryRoot, 'bench')
/** Flags that make a program run other code. */
const MODES = [
  ['loads', '--cold', '--members=1'],
  ['loads', '--proxy'],
  ['outages', '--application=node', '--rounds=1'],
  ['outages', '--pair'],
]

// `run` and `all` only start the others.
const programs = readdirSync(BENCH).flatMap((file) => /^(?!run\.|all\.)(.*)\.mjs$/.exec(file)?.[1] ?? [])
for (const [name = '', ...flags] of [...programs.map((name) => [name]), ...MODES]) {
  t.test([name, ...flags].join(' '), async (t) => {
    const path = join(BENCH, `${name}.mjs`)
    // A program that ignores the flag would run at full length.
    if (!t.ok(readFileSync(path, 'utf8').includes('/brief.mjs'), 'imports support/brief.mjs')) return
    const child = new Workbench(t).spawn(process.execPath, [join(BENCH, 'run.mjs'), name, '--brief', ...flags], {
      cwd: repositoryRoot,
    })
    const { code } = await child.exited
    t.equal(code, 0, 'exits with 0', { output: (child.stdout + child.stderr).slice(-4000) })
    t.match(child.stdout, /\d/, 'prints figures')
  })
}
