// Makes calls with one curl process, one after the other, like a script.
import type { Workbench } from '../../support/workbench.ts'
import { within } from '../../support/wait.ts'
import type { GatewayCall } from './calls.ts'

export interface CurlResponse {
  readonly status: number
  readonly type: string
  /** JSON values in the body, or its text when it is not JSON. */
  readonly body: readonly unknown[] | string
}

export interface CurlTarget {
  readonly url: string
  /** Options for every call. */
  readonly options?: readonly string[]
}

const TIMEOUT_MS = 30_000
const [END, NEXT] = ['\x01', '\x02']

export const curl = async (
  workbench: Workbench,
  { url, options = [] }: CurlTarget,
  calls: readonly GatewayCall[],
): Promise<CurlResponse[]> => {
  const args = calls.flatMap(({ path, body, method = 'POST', headers = [] }, i) => [
    ...(i === 0 ? [] : ['--next']),
    ...['--silent', '--show-error', '--no-buffer', '--request', method, `${url}${path}`, '--data-raw', body],
    ...['--write-out', `${END}%{http_code} %{content_type}${NEXT}`],
    ...[...options, ...headers.flatMap((header) => ['--header', header])],
  ])
  const child = workbench.spawn('curl', args)
  child.endInput()
  const { code } = await within('curl', TIMEOUT_MS, child.exited).catch((cause: unknown) => {
    throw new Error(`${url} stopped answering after ${child.stdout.slice(-300)}`, { cause })
  })
  if (code !== 0) throw new Error(`curl: exit code ${code}: ${child.stderr}`)
  return child.stdout.split(NEXT).slice(0, -1).map(answerOf)
}

const answerOf = (text: string): CurlResponse => {
  const [body = '', line = ''] = text.split(END)
  const [status = '', ...type] = line.split(' ')
  return { status: Number(status), type: type.join(' '), body: valuesOf(body) }
}

const valuesOf = (text: string): readonly unknown[] | string => {
  try {
    return text
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => JSON.parse(line) as unknown)
  } catch {
    return text
  }
}
