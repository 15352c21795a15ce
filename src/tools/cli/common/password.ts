import { createInterface } from 'node:readline'
import { Writable } from 'node:stream'

/** Reads a line from standard input without echo. */
export const readPassword = async (): Promise<string> => {
  process.stderr.write('Password: ')
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() })
  const lines = createInterface({ input: process.stdin, output: silent, terminal: process.stdin.isTTY })
  try {
    for await (const line of lines) return line
    return ''
  } finally {
    lines.close()
    process.stderr.write('\n')
  }
}
