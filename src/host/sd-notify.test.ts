import { join } from 'node:path'
import t from 'tap'
import { until } from '#support/base.ts'
import { temporaryDirectory } from '#support/host.ts'
import { DatagramReceiver, missingDatagrams as skip } from '#support/host/datagrams.ts'
import { throws } from '#support/match.ts'
import { silentLogger } from '../env/index.ts'
import { datagramSocket } from './libc.ts'
import { notifyReady } from './sd-notify.ts'

const recording = () => {
  const lines: string[] = []
  const write = (level: string) => (message: string, fields?: object) => {
    lines.push(
      `${level} ${message}${fields === undefined ? '' : ` ${JSON.stringify(fields, (_k, v: unknown) => (v instanceof Error ? v.message : v))}`}`,
    )
  }
  return { lines, logger: { ...silentLogger, info: write('info'), error: write('error') } }
}

t.test('logs as etcd does, also without systemd', async (t) => {
  const { logger, lines } = recording()
  await notifyReady(logger, '')
  t.same(lines, ['info notifying init daemon', 'info successfully notified init daemon'])
})

t.test('sends READY=1 to a path and to an abstract name', { skip }, async (t) => {
  const path = join(temporaryDirectory(t), 'notify')
  for (const address of [path, `@${path}`]) {
    const systemd = new DatagramReceiver(t, address)
    await notifyReady(silentLogger, address)
    t.same(systemd.take(), ['READY=1'], address)
  }
})

t.test('waits while the queue of systemd is full', { skip }, async (t) => {
  const path = join(temporaryDirectory(t), 'notify')
  const systemd = new DatagramReceiver(t, path)
  const other = datagramSocket(path)!
  t.teardown(() => other.close())
  throws(
    t,
    () => {
      for (;;) other.send(Buffer.from('other'))
    },
    { code: 'EAGAIN' },
  )
  const { logger, lines } = recording()
  const notified = notifyReady(logger, path)
  await until(() => systemd.take().includes('READY=1'))
  await notified
  t.equal(lines.at(-1), 'info successfully notified init daemon')
})

t.test('only logs a failure', { skip }, async (t) => {
  const { logger, lines } = recording()
  await notifyReady(logger, '/missing')
  t.equal(lines[1], 'error failed to notify systemd for readiness {"error":"sendto /missing: ENOENT"}')
})
