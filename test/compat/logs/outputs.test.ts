// Compares where quorate and etcd write their logs, for each form of --log-outputs.

import { readFileSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { openLogger } from '#src/host/index.ts'
import { errorOf, mustRun } from '#support/server/config.ts'
import { freePort } from '../../support/ports.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { mustFindTool } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'

const skip = missingReference('3.7')
const ROTATED = '--enable-log-rotation'
/** DIR stands for the working directory. */
const ACCEPTED = [
  ...['default', 'stderr', 'stdout', 'stderr,stdout', '/dev/null', 'stderr,/dev/null', 'a.log', './a.log', 'DIR/a%20b'],
  ...['DIR/a,stdout,DIR/b', 'file://DIR/a.log', 'file:DIR/a.log', 'FILE://localhostDIR/a%20b', 'stderr,file://DIR/a?'],
  ...[`DIR/a.log ${ROTATED}`, `DIR/new/er/a.log ${ROTATED}`, `new/a.log,stderr ${ROTATED}`],
]
const REFUSED = [
  ...['file://hostDIR/a', 'file://localhost:1DIR/a', 'file://me@DIR/a', 'file://DIR/a?b', 'file://DIR/a#b', 'file:a'],
  'systemd/journal,stderr',
]

const argvOf = (form: string, directory: string): string[] =>
  `--log-outputs=${form}`.replaceAll('DIR', directory).split(' ')

const writtenIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter(
    (name) => statSync(join(directory, name)).isFile() && readFileSync(join(directory, name), 'utf8').includes('"msg"'),
  )

/** etcd logs, and then ends, because its data directory cannot exist. */
async function runEtcd(workbench: Workbench, argv: readonly string[], cwd: string) {
  const [peer, client] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`]
  const urls = [`--listen-peer-urls=${peer}`, `--listen-client-urls=${client}`, `--advertise-client-urls=${client}`]
  const child = workbench.spawn(mustFindTool('etcd', '3.7'), [...argv, ...urls, '--data-dir=/dev/null/data'], { cwd })
  await child.exited
  return child
}

t.test('writes where etcd writes', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const before = process.cwd()
  for (const form of ACCEPTED) {
    const [ours, theirs] = [workbench.directory(), workbench.directory()]
    const etcd = await runEtcd(workbench, argvOf(form, theirs), theirs)
    const { logging } = mustRun({ argv: argvOf(form, ours) }).config
    const streams = (['stderr', 'stdout'] as const).filter((name) => logging.outputs.includes(name))
    process.chdir(ours)
    const logger = openLogger({ ...logging, outputs: logging.outputs.filter((name) => !/^std(err|out)$/.test(name)) })
    logger.info('here')
    await logger.close()
    process.chdir(before)
    t.same(
      [...streams, ...writtenIn(ours).sort()],
      [...(['stderr', 'stdout'] as const).filter((name) => etcd[name].includes('"msg"')), ...writtenIn(theirs).sort()],
      form,
    )
  }
})

t.test("refuses with etcd's words", { skip }, async (t) => {
  const workbench = new Workbench(t)
  const directory = workbench.directory()
  for (const form of REFUSED) {
    const argv = argvOf(form, directory)
    const { stderr } = await runEtcd(workbench, argv, directory)
    t.equal(errorOf({ argv }), (JSON.parse(stderr.trim().split('\n').at(-1)!) as { error: string }).error, form)
  }
})
