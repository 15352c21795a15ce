// Reads streams of the gateway: lines of a curl that stays connected, texts of a websocket.
import { WebSocket } from 'ws'
import { waitFor } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'

export interface OpenStream {
  /** Returns the first `count` messages, once they have arrived. */
  take(count: number): Promise<unknown[]>
}

const jsonOf = (texts: readonly string[], count: number): unknown[] =>
  texts.slice(0, count).map((text) => JSON.parse(text) as unknown)

export const openByCurl = (workbench: Workbench, url: string, body: string): OpenStream => {
  const child = workbench.spawn('curl', ['--silent', '--no-buffer', url, '--data-raw', body])
  child.endInput()
  const lines = (): string[] => child.stdout.split('\n').slice(0, -1)
  return {
    take: async (count) => {
      await waitFor(`${count} lines of ${url}`, () => lines().length >= count, { detail: () => child.stdout })
      return jsonOf(lines(), count)
    },
  }
}

export const openWebsocket = (
  workbench: Workbench,
  url: string,
  messages: readonly string[],
  protocols: readonly string[] = [],
): OpenStream => {
  const socket = new WebSocket(url.replace(/^http/, 'ws'), [...protocols])
  workbench.own({ close: () => socket.terminate() })
  const texts: string[] = []
  socket.on('open', () => {
    for (const message of messages) socket.send(message)
  })
  socket.on('message', (data: Buffer) => texts.push(data.toString()))
  socket.on('error', (error) => texts.push(JSON.stringify(error.message)))
  return {
    take: async (count) => {
      await waitFor(`${count} texts of ${url}`, () => texts.length >= count, { detail: () => texts.join() })
      return jsonOf(texts, count)
    },
  }
}
