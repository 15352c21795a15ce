// Calls of `startMember` in the test's own process.
import { readFileSync } from 'node:fs'
import type { Test } from 'tap'
import { type LogLine, type Member, type MemberOptions, startMember } from '#src/index.ts'
import { freePortPair } from '../../support/ports.ts'
import { Workbench } from '../../support/workbench.ts'

// Most scenes leave out `peers` by setting it to undefined.
process.env['NODE_ENV'] = 'test'

export const secret = 's'.repeat(32)
export const NOT_LINUX = process.platform !== 'linux' && 'reads /proc'
/** Warnings that depend on the machine, and not on the options. */
const INCIDENTAL = /^rejected connection|slow|took too long/

export async function scene(t: Test, size = 1) {
  const workbench = new Workbench(t)
  const ports = await Promise.all(Array.from({ length: size }, freePortPair))
  const peers = ports.map((port) => `127.0.0.1:${port}`)
  const dataDirs = peers.map(() => workbench.directory())
  const lines: LogLine[] = []
  const logger = (line: LogLine): void => void lines.push(line)
  const start = async (options: MemberOptions = {}, i = 0): Promise<Member> =>
    workbench.own(await startMember({ dataDir: dataDirs[i], address: peers[i], peers, secret, logger, ...options }))
  const warnings = (): string[] =>
    lines
      .filter(({ level, message }) => level !== 'info' && !INCIDENTAL.test(message))
      .map(({ message, fields }) => `${message} ${JSON.stringify(fields)}`)
  /** `cluster.status()` would not do: a client that waits long for its own member asks another one. */
  const idOf = async ({ client }: Member, i: number): Promise<bigint> =>
    (await client.cluster.members()).find(({ name }) => name === peers[i])!.id
  return { workbench, ports, peers, dataDirs, lines, start, warnings, idOf }
}

/** The members of this process, oldest first. */
export const children = (): number[] =>
  readFileSync(`/proc/${process.pid}/task/${process.pid}/children`, 'utf8').split(' ').filter(Boolean).map(Number)
