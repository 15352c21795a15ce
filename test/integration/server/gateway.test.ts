// Runs `etcd gateway start` in front of servers.
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { freePort } from '../../support/ports.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const MAIN = join(repositoryRoot, 'bin/quorate.js')

t.test('clients of the gateway reach the remaining member', async (t) => {
  const workbench = new Workbench(t)
  const [one, two] = await Promise.all([workbench.start('quorate'), workbench.start('quorate')])
  const listenAddr = `127.0.0.1:${await freePort()}`
  const endpoints = `--endpoints=${one.url},${two.endpoint}`
  const args = [MAIN, 'gateway', 'start', endpoints, '--listen-addr', listenAddr, '--retry-delay=200ms']
  const gateway = workbench.spawn(process.execPath, args)
  await waitFor('the gateway', () => gateway.stderr.includes('ready to proxy client requests'))
  const put = async (value: string): Promise<void> => {
    const client = new GrpcClient(listenAddr)
    await client.call('KV/Put', { key: Buffer.from('k'), value: Buffer.from(value) })
    client.close()
  }
  await put('a')
  await put('b')
  await one.kill()
  for (const value of ['c', 'd']) await put(value)
  t.match(gateway.stderr, /"msg":"deactivated endpoint","address":"127\.0\.0\.1:\d+","interval":"200ms"/)
  await one.restart()
  await waitFor('the member to be used again', () => gateway.stderr.includes('"msg":"activated"'))
  const open = new GrpcClient(listenAddr)
  t.teardown(() => open.close())
  await open.call('KV/Range', { key: Buffer.from('k') })
  matches(t, await gateway.terminate(), { signal: 'SIGTERM' }, 'connections do not hold it up')
})

t.test('a failed start explains the reason', async (t) => {
  const workbench = new Workbench(t)
  const run = async (...args: string[]): Promise<{ code: number | null; stdout: string; stderr: string }> => {
    const child = workbench.spawn(process.execPath, [MAIN, ...args])
    const { code } = await child.exited
    return { code, stdout: child.stdout, stderr: child.stderr }
  }
  const port = await freePort()
  const own = ['gateway', 'start', `--listen-addr=127.0.0.1:${port}`, `--endpoints=localhost:${port}`]
  matches(t, await run(...own), { code: 1, stdout: /should not resolve to the gateway listen addr/ })
  matches(t, await run('gateway'), { code: 0, stdout: /^gateway related command/, stderr: '' })
})
