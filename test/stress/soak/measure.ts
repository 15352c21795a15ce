// Measures what a process holds. Linux only.
import { readFileSync, readdirSync, statSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { HANG_MS } from '../../support/wait.ts'
import type { Route } from './connection.ts'

export interface Subject {
  readonly name: string
  readonly pid: number
  /** The proxy has no files. */
  readonly directory?: string
  /** Only members have a ledger. */
  readonly metrics?: () => Promise<string>
}

/** Figures of one process: `memory`, `descriptors`, `files`, `disk`, and each holder of its ledger. */
export type Figures = Readonly<Record<string, number>>

export async function measure({ pid, directory, metrics }: Subject): Promise<Figures> {
  // Pages of mapped files are left out: the kernel drops them when it likes.
  const own = readFileSync(`/proc/${pid}/status`, 'utf8').matchAll(/^(?:RssAnon|VmSwap):\s+(\d+) kB$/gm)
  const sizes = directory === undefined ? undefined : fileSizes(directory)
  return {
    memory: sum([...own].map(([, kib]) => Number(kib) * 1024)),
    descriptors: readdirSync(`/proc/${pid}/fd`).length,
    ...(sizes && { files: sizes.length, disk: sum(sizes) }),
    ...(metrics && ledgerOf(await metrics())),
  }
}

function ledgerOf(metrics: string): Figures {
  // The holder `runtime` is only the rest of the resident memory.
  const rows = [...metrics.matchAll(/^quorate_memory_used_bytes\{holder="(?!runtime")(\w+)"\} (.*)$/gm)]
  if (rows.length === 0) throw new Error('the metrics show no ledger')
  return Object.fromEntries(rows.map(([, holder, bytes]) => [holder, Number(bytes)]))
}

/** Skips what the process removes meanwhile. */
function fileSizes(path: string): number[] {
  try {
    const stats = statSync(path)
    return stats.isDirectory() ? readdirSync(path).flatMap((name) => fileSizes(join(path, name))) : [stats.size]
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0)

/** Leaves no connection open. */
export const fetchText = (url: string, tls?: Route['tls']): Promise<string> =>
  new Promise((resolve, reject) => {
    const { get } = url.startsWith('https:') ? https : http
    get(url, { ...tls, agent: false, signal: AbortSignal.timeout(HANG_MS) }, (response) => {
      if (response.statusCode === 200) resolve(text(response))
      else reject(new Error(`${url}: status ${response.resume().statusCode}`))
    }).on('error', reject)
  })
