// Reads lines and passwords from standard input. One command may read both, so what follows a line is kept.

import { IS_ETCDCTL } from './program.js'

const [INTERRUPT, END_OF_TEXT, BACKSPACE, LINE_FEED, RETURN, ERASE_LINE, DELETE] = [3, 4, 8, 10, 13, 21, 127]

export class Input {
  #chunks: AsyncIterator<Buffer, undefined> | undefined
  #unread: Buffer = Buffer.alloc(0)

  /** Returns a line without its end; undefined if the input ends before the line does. */
  async line(): Promise<Buffer | undefined> {
    const { bytes, isWhole } = await this.#until((chunk) => chunk.indexOf(LINE_FEED))
    return isWhole ? bytes : undefined
  }

  async rest(): Promise<Buffer> {
    return (await this.#until(() => -1)).bytes
  }

  /** Reads a line, which a terminal does not show. Only etcdctl prompts on standard output. */
  async password(prompt: string): Promise<string> {
    const { stdin } = process
    const output = IS_ETCDCTL ? process.stdout : process.stderr
    // The echo ends before the prompt invites typing.
    if (stdin.isTTY) stdin.setRawMode(true)
    try {
      output.write(prompt)
      if (stdin.isTTY) return await this.#typed()
      return (await this.#until((chunk) => chunk.indexOf(LINE_FEED))).bytes.toString().replace(/\r$/, '')
    } finally {
      if (stdin.isTTY) stdin.setRawMode(false)
      if (prompt !== '') output.write('\n')
    }
  }

  /** Does the editing that a terminal leaves to the program in raw mode. */
  async #typed(): Promise<string> {
    const ends: readonly number[] = [INTERRUPT, END_OF_TEXT, LINE_FEED, RETURN]
    const { bytes } = await this.#until((chunk) => {
      const end = chunk.findIndex((byte) => ends.includes(byte))
      if (chunk[end] !== INTERRUPT) return end
      process.stdin.setRawMode(false)
      process.kill(process.pid, 'SIGINT')
      // Process 1 is not ended by the signal.
      return process.exit(130)
    })
    const characters: string[] = []
    for (const character of bytes.toString()) {
      const code = character.charCodeAt(0)
      if (code === ERASE_LINE) characters.length = 0
      else if (code === BACKSPACE || code === DELETE) characters.pop()
      else characters.push(character)
    }
    return characters.join('')
  }

  /** Reads up to the byte that `findEnd` finds, and drops that byte. */
  async #until(findEnd: (chunk: Buffer) => number): Promise<{ bytes: Buffer; isWhole: boolean }> {
    const parts: Buffer[] = []
    for (let chunk: Buffer | undefined = this.#unread; chunk !== undefined; chunk = await this.#next()) {
      const end = findEnd(chunk)
      this.#unread = chunk.subarray(end < 0 ? chunk.length : end + 1)
      if (end >= 0) return { bytes: Buffer.concat([...parts, chunk.subarray(0, end)]), isWhole: true }
      parts.push(chunk)
    }
    return { bytes: Buffer.concat(parts), isWhole: false }
  }

  /** An open pipe or terminal keeps the process alive only while it is read. A file has no `ref`. */
  async #next(): Promise<Buffer | undefined> {
    const handle: { ref?: () => void; unref?: () => void } = process.stdin
    this.#chunks ??= process.stdin[Symbol.asyncIterator]() as AsyncIterator<Buffer, undefined>
    handle.ref?.()
    const { value } = await this.#chunks.next()
    handle.unref?.()
    return value
  }
}
