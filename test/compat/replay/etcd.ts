// Real etcd replays a log. It applies what is committed as it starts, before there is a leader, and there never is one:
// elections are a minute away. So nothing but the log changes its state, and it dials no client and needs no quorum.
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { BboltCorrupt, EtcdDatabase, type EtcdMeta, memorySource } from '#src/storage/index.ts'
import { Child } from '../../support/child.ts'
import { mustFindTool } from '../../support/repository.ts'
import type { ReferenceVersion } from '../../support/reference-etcd.ts'
import { delay, within } from '../../support/wait.ts'
import { type Log, writeLog } from './log.ts'
import { ENDED, readState, type State } from './state.ts'

const REPLAY_TIMEOUT_MS = 60_000
const LOOK_MS = 5
/** Time limit for the exit of a server that has stopped responding. */
const END_TIMEOUT_MS = 10_000

export interface Ports {
  readonly client: number
  readonly peer: number
}

export const urlOf = (port: number): string => `http://127.0.0.1:${port}`

/** Returns the state after a log, with HashKV at `revisions`. The last entry must change the database. */
export const replayOnEtcd = async (
  version: ReferenceVersion,
  log: Log,
  revisions: readonly number[],
  ports: Ports,
): Promise<State> => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-replay-'))
  try {
    for (const count of log.restarts) {
      const state = await run(version, dataDir, log.entries.slice(0, count), [], ports)
      if (state.has(ENDED)) return state
    }
    return await run(version, dataDir, log.entries, revisions, ports)
  } finally {
    rmSync(dataDir, { recursive: true })
  }
}

const run = async (
  version: ReferenceVersion,
  dataDir: string,
  entries: Log['entries'],
  revisions: readonly number[],
  ports: Ports,
): Promise<State> => {
  await writeLog(dataDir, entries)
  const etcd = new Child(mustFindTool('etcd', version), flags(dataDir, ports))
  try {
    const path = join(dataDir, 'member/snap/db')
    if (!(await isApplied(path, entries.length, etcd))) return new Map([[ENDED, reasonOf(etcd.stderr)]])
    const hashes = new Map<string, string>()
    for (const revision of revisions) hashes.set(`hash at ${revision}`, await hashAt(ports, revision))
    await etcd.kill()
    const { file } = await EtcdDatabase.open(memorySource(path, readFileSync(path)))
    const state = await readState((bucket) => file.bucket(bucket)?.scan() ?? noRows())
    return new Map([...state, ...hashes])
  } catch (error) {
    await within('the end of etcd', END_TIMEOUT_MS, etcd.exited).catch(() => undefined)
    if (etcd.running) throw error
    return new Map([[ENDED, reasonOf(etcd.stderr)]])
  } finally {
    await etcd.kill()
  }
}

const flags = (dataDir: string, { client, peer }: Ports): string[] => [
  ...['--name=m1', `--data-dir=${dataDir}`, '--log-level=error', '--logger=zap'],
  ...[`--listen-client-urls=${urlOf(client)}`, `--advertise-client-urls=${urlOf(client)}`],
  ...[`--listen-peer-urls=${urlOf(peer)}`, `--initial-advertise-peer-urls=${urlOf(peer)}`],
  ...[`--initial-cluster=m1=${urlOf(peer)}`, '--unsafe-no-fsync', '--backend-batch-interval=5ms'],
  ...['--heartbeat-interval=10000', '--election-timeout=50000', '--initial-election-tick-advance=false'],
]

async function* noRows(): AsyncGenerator<never> {}

/** Resolves when the database has the effects of the whole log; false when the server has ended. */
const isApplied = async (path: string, last: number, etcd: Child): Promise<boolean> => {
  const deadline = performance.now() + REPLAY_TIMEOUT_MS
  while (etcd.running) {
    if (performance.now() > deadline)
      throw new Error(`the log is not applied after ${REPLAY_TIMEOUT_MS} ms:\n${etcd.stderr}`)
    await delay(LOOK_MS)
    const { consistentIndex = 0, scheduledCompactRevision, finishedCompactRevision } = await readMeta(path)
    if (consistentIndex >= last && scheduledCompactRevision === finishedCompactRevision) return true
  }
  return false
}

/** The server writes to the file meanwhile, so a failed read is worth retrying. */
const readMeta = async (path: string): Promise<Partial<EtcdMeta>> => {
  if (!existsSync(path)) return {}
  try {
    return await (await EtcdDatabase.open(memorySource(path, readFileSync(path)))).meta()
  } catch (error) {
    if (error instanceof BboltCorrupt) return {}
    throw error
  }
}

/** The peer port responds before there is a leader. */
const hashAt = async ({ peer }: Ports, revision: number): Promise<string> => {
  const body = JSON.stringify({ revision })
  const answer = await new Promise<string>((resolve, reject) => {
    const headers = { 'Content-Type': 'application/json', 'Content-Length': body.length }
    const call = request(`${urlOf(peer)}/members/hashkv`, { headers }, (response) => {
      let text = ''
      response.setEncoding('utf8').on('data', (part: string) => (text += part))
      response.on('end', () => resolve(text)).on('error', reject)
    })
    call.on('error', reject).end(body)
  })
  if (!answer.startsWith('{')) return answer.trim()
  return String((JSON.parse(answer) as { hash: number }).hash)
}

/** Returns the message of the panic or fatal error, which etcd logs as its last line of JSON. */
const reasonOf = (output: string): string => {
  const line = output.split('\n').findLast((text) => /"level":"(fatal|panic)"|^panic:/.test(text))
  return (line ?? output.slice(-1000)).slice(0, 1000)
}
