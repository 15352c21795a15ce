// `npm start` runs the server below npm and maybe a shell. However those end, the server ends too.
import { execSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { isListening, freePort } from '../../support/ports.ts'
import { missing, repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { MARK, markedPids } from '../service/fleet.ts'

const childOf = (parent: number): number | undefined =>
  readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .find((pid) => {
      try {
        return readFileSync(`/proc/${pid}/stat`, 'utf8').includes(`) S ${parent} `)
      } catch {
        return false // It has just ended.
      }
    })

async function memberFlags(workbench: Workbench): Promise<{ client: number; flags: string[] }> {
  const [client, peer] = [await freePort(), await freePort()]
  const flags = [
    `--data-dir=${join(workbench.directory(), 'data')}`,
    `--listen-client-urls=http://127.0.0.1:${client}`,
    `--advertise-client-urls=http://127.0.0.1:${client}`,
    `--listen-peer-urls=http://127.0.0.1:${peer}`,
  ]
  return { client, flags }
}

const ENDS: readonly (readonly [name: string, end: (npm: number) => void])[] = [
  ['SIGTERM to npm', (npm) => process.kill(npm, 'SIGTERM')],
  ['a killed npm', (npm) => process.kill(npm, 'SIGKILL')],
  ["npm's shell killed", (npm) => process.kill(childOf(npm)!, 'SIGKILL')],
  ['Ctrl-C, which the whole group gets', (npm) => process.kill(-npm, 'SIGINT')],
]

for (const [name, end] of ENDS) {
  t.test(name, { skip: process.platform === 'linux' ? false : 'needs /proc' }, async (t) => {
    const { client, flags } = await memberFlags(new Workbench(t))
    // A group of its own, as a terminal gives it.
    const npm = spawn('npm', ['start', '--', ...flags], {
      cwd: repositoryRoot,
      detached: true,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    let log = ''
    npm.stderr.setEncoding('utf8').on('data', (text: string) => (log += text))
    const closed = once(npm.stderr, 'close')
    t.teardown(() => {
      try {
        process.kill(-npm.pid!, 'SIGKILL')
      } catch {
        // Expected: no process of the group is left.
      }
    })
    await waitFor('the last line of the start', () => log.includes('"successfully notified init daemon"'))
    end(npm.pid!)
    await waitFor('the end of the server', async () => !(await isListening(client)))
    await closed
    t.match(log, /"closed etcd server"/, 'in order')
    t.equal(log.split('"received signal; shutting down"').length, 2, 'by one signal')
    t.notOk(log.includes('quorate is ready'), 'a pipe gets only the log')
  })
}

t.test('on a terminal, the start ends with a command that works', { skip: missing('script') }, async (t) => {
  const { client, flags } = await memberFlags(new Workbench(t))
  const mark = flags.join()
  const env = { ...process.env, [MARK]: mark }
  const terminal = spawn('script', ['-qec', `npm start -- ${flags.join(' ')}`, '/dev/null'], {
    cwd: repositoryRoot,
    env,
  })
  let screen = ''
  terminal.stdout.setEncoding('utf8').on('data', (text: string) => (screen += text))
  const suggestion = new RegExp(`^quorate is ready\\. .* try: (.*:${client})\r\n`, 'm')
  try {
    await waitFor('the suggestion', () => suggestion.test(screen))
    const command = `${suggestion.exec(screen)![1]} --dial-timeout=60s --command-timeout=60s`
    t.equal(execSync(command, { cwd: repositoryRoot, encoding: 'utf8' }), 'OK\n')
  } finally {
    terminal.stdin.write('\x03') // Ctrl-C
    // The server still writes its store after it has closed its port, so its directory cannot be removed yet.
    await waitFor('the end of all processes', () => markedPids(mark).length === 0, { intervalMs: 100 })
  }
})
