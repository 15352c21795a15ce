// Unary calls as promises, on one LoadConnection.
import { LoadConnection, targetOf } from './load-connection.mjs'

export class RawClient {
  #connection
  /** Open calls by stream. */
  #calls = new Map()
  #closeReason

  /** Connects to a port of 127.0.0.1, or to a target. `readsResponses` is meant for small ones. */
  static async open(portOrTarget, { readsResponses = false } = {}) {
    const target = typeof portOrTarget === 'number' ? targetOf(portOrTarget) : portOrTarget
    const client = new RawClient(target, readsResponses)
    await client.#connection.open()
    return client
  }

  constructor(target, readsResponses) {
    const onMessage = (id, bytes, start, end) => {
      if (this.#calls.has(id)) this.#calls.get(id).result = bytes.subarray(start, end)
    }
    const onSkipped = (id, size) => {
      if (this.#calls.has(id)) this.#calls.get(id).result += size
    }
    this.#connection = new LoadConnection(target, {
      ...(readsResponses ? { onMessage } : { onSkipped }),
      onEnd: (id, status) => this.#end(id, status === '0' ? undefined : `status ${status}`),
      onReset: (id) => this.#end(id, 'stream reset'),
      onLost: (reason) => this.close(reason),
    })
  }

  /** Resolves with the number of bytes received, or with the message if it reads responses. Rejects at any error. */
  call(path, message) {
    return new Promise((resolve, reject) => {
      if (this.#closeReason !== undefined) throw new Error(`${path}: ${this.#closeReason}`)
      this.#calls.set(this.#connection.call(path, message), { path, resolve, reject, result: 0 })
    })
  }

  close(reason = 'connection closed') {
    this.#closeReason = reason
    this.#connection.close()
    for (const id of this.#calls.keys()) this.#end(id, reason)
  }

  #end(id, failure) {
    const call = this.#calls.get(id)
    this.#calls.delete(id)
    if (failure === undefined) call?.resolve(call.result)
    else call?.reject(new Error(`${call.path}: ${failure}`))
  }
}
