// Test support: a relay to a port of 127.0.0.1 whose bandwidth counts on a clock that the test moves.

import { once } from 'node:events'
import { type AddressInfo, type Server, type Socket, connect, createServer } from 'node:net'
import type { Test } from 'tap'
import type { HandClock } from '../env.ts'

const STEP_MS = 200
/** Round trips after which bytes have crossed the relay, and their reply has come back. */
const ECHOES = 4

async function listen(t: Test, onConnection: (socket: Socket) => void): Promise<number> {
  const server: Server = createServer({ noDelay: true }, onConnection)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  return (server.address() as AddressInfo).port
}

export class SlowLink {
  port = 0
  readonly #clock: HandClock
  /** Bytes that may still be read from each socket in this step. */
  readonly #budgets = new Map<Socket, number>()
  #stepBytes = Infinity
  #echo!: Socket

  private constructor(clock: HandClock) {
    this.#clock = clock
  }

  /** Relays to `port`, at full speed until `run`. */
  static async open(t: Test, clock: HandClock, port: number): Promise<SlowLink> {
    const link = new SlowLink(clock)
    link.#echo = connect(await listen(t, (socket) => socket.on('error', nothing).pipe(socket)), '127.0.0.1')
    link.port = await listen(t, (near) => {
      const far = connect({ port, host: '127.0.0.1', noDelay: true })
      link.#forward(near, far)
      link.#forward(far, near)
    })
    t.teardown(() => [link.#echo, ...link.#budgets.keys()].forEach((socket) => socket.destroy()))
    return link
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`
  }

  /**
   * Moves the clock until `isDone` or for `limitMs`, while each connection carries `bytesPerSecond` in each direction.
   * Returns the time that has passed.
   */
  async run(bytesPerSecond: number, limitMs: number, isDone = (): boolean => false): Promise<number> {
    this.#stepBytes = (bytesPerSecond * STEP_MS) / 1000
    let passedMs = 0
    for (; passedMs < limitMs && !isDone(); passedMs += STEP_MS) {
      for (const socket of this.#budgets.keys()) this.#budgets.set(socket.resume(), this.#stepBytes)
      for (let i = 0; i < ECHOES; i++) {
        this.#echo.write('.')
        await once(this.#echo, 'data')
      }
      this.#clock.tick(STEP_MS)
    }
    return passedMs
  }

  #forward(from: Socket, to: Socket): void {
    this.#budgets.set(from, this.#stepBytes)
    from.on('error', nothing).on('close', () => {
      this.#budgets.delete(from)
      to.end()
    })
    from.on('data', (chunk: Buffer) => {
      const budget = this.#budgets.get(from) ?? Infinity
      this.#budgets.set(from, Math.max(0, budget - chunk.length))
      to.write(chunk.subarray(0, Math.min(budget, chunk.length)))
      if (chunk.length > budget) from.pause().unshift(chunk.subarray(budget))
    })
  }
}

const nothing = (): void => undefined
