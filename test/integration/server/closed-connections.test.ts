// Limits that close a connection give no status, so only their metric shows them.
import { type Socket, connect } from 'node:net'
import t from 'tap'
import { freePort } from '../../support/ports.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const PREFACE = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  Buffer.from('000000040000000000', 'hex'),
])
const PING = Buffer.from('000008060000000000'.padEnd(34, '0'), 'hex')
const OPEN_FILES = 200

t.test('connections that are closed for a flood or the open-file limit are counted', async (t) => {
  const workbench = new Workbench(t)
  const metricsUrl = `http://127.0.0.1:${await freePort()}`
  const flags = [`--listen-metrics-urls=${metricsUrl}`]
  const { clientPort } = await workbench.start('quorate', { flags, openFilesMax: OPEN_FILES })
  const dial = (): Socket => {
    const socket = connect(clientPort, '127.0.0.1').on('error', () => undefined)
    workbench.own({ close: () => socket.destroy() })
    return socket.resume()
  }
  const refused = async (): Promise<string[]> =>
    (await (await fetch(`${metricsUrl}/metrics`)).text()).match(/^quorate_limit_refused_total.*/gm) ?? []
  t.same(await refused(), [])

  const flood = dial()
  flood.write(Buffer.concat([PREFACE, ...Array.from({ length: 10 }, () => PING)]))
  await waitFor('the end of the flood', () => flood.closed)
  t.match((await refused()).join('\n'), /^.*"flood".* 1$/)

  const crowd = Array.from({ length: OPEN_FILES }, dial)
  await waitFor('a closed connection', () => crowd.some(({ closed }) => closed))
  t.match((await refused()).join('\n'), /"open_files".* [1-9]\d*$/m)
})
