// The client's end of one connection, with a transcript for the report of a failure.
import { once } from 'node:events'
import { type Socket, connect } from 'node:net'
import { type SecureContext, TLSSocket, connect as connectTls } from 'node:tls'
import { HANG_MS, delay, within } from '../../../support/wait.ts'

/** Time that a request gets to take effect when no response is owed. It changes how deep a run gets, not its verdict. */
const GLANCE_MS = 5

export class Wire {
  readonly transcript: string[] = []
  received: Buffer = Buffer.alloc(0)
  /** Set when the server has ended or reset the connection. */
  isOver = false
  #socket: Socket | undefined
  #wake = (): void => undefined

  async open(port: number, secureContext: SecureContext | undefined, protocol: 'h2' | 'http/1.1'): Promise<void> {
    const address = { host: '127.0.0.1', port }
    const socket = secureContext
      ? connectTls({ ...address, secureContext, ALPNProtocols: [protocol] })
      : connect(address)
    this.#socket = socket.setNoDelay(true)
    const end = (): void => {
      this.isOver = true
      this.#wake()
    }
    socket.on('error', end).on('end', end).on('close', end)
    socket.on('data', (chunk: Buffer) => {
      this.received = Buffer.concat([this.received, chunk])
      this.#wake()
    })
    await within('a connection', HANG_MS, once(socket, secureContext ? 'secureConnect' : 'connect'))
  }

  /** `text` describes the bytes, if they are not readable as they are. */
  send(bytes: Buffer, text = shown(bytes)): void {
    this.transcript.push(text)
    if (!this.isOver) this.#socket!.write(bytes)
  }

  halfClose(): void {
    this.transcript.push('FIN')
    this.#socket!.end()
  }

  /** Waits until `condition` holds or the connection is over. Rejects if the server hangs. */
  until(what: string, condition: () => boolean = () => false): Promise<void> {
    const reached = new Promise<void>((resolve, reject) => {
      this.#wake = () => {
        try {
          if (condition() || this.isOver) resolve()
        } catch (error) {
          reject(error as Error)
        }
      }
    })
    this.#wake()
    return within(what, HANG_MS, reached)
  }

  glance(): Promise<void> {
    return delay(GLANCE_MS)
  }

  close(isAbrupt: boolean): void {
    const socket = this.#socket
    // Node.js cannot reset the connection below TLS.
    if (isAbrupt && socket?.readyState === 'open' && !(socket instanceof TLSSocket)) {
      this.transcript.push('RST')
      socket.resetAndDestroy()
    } else socket?.destroy()
  }
}

/** Formats bytes or fields on one line, with long repetitions counted. */
export const shown = (value: Buffer | readonly unknown[]): string =>
  JSON.stringify(Buffer.isBuffer(value) ? value.toString('latin1') : value)
    .replace(/(.{1,12}?)\1{30,}/g, (all, unit: string) => `<${all.length / unit.length} times ${unit}>`)
    .slice(0, 2000)
