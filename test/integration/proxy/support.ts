// Starts `etcd grpc-proxy`, of quorate or of etcd 3.7, and makes the calls that its tests share.
import type { Child } from '../../support/child.ts'
import { type CallOptions, GrpcClient, type Stream } from '../../support/grpc-client.ts'
import type { PutResponse, RangeResponse, WatchResponse } from '../../support/messages.ts'
import { freePort } from '../../support/ports.ts'
import { type ServerKind, serverCommand } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'

export const b = (text: string): Buffer => Buffer.from(text)
export const PATIENT = { timeoutMs: 60_000 }

/** A client of a proxy or a member. */
export class Caller extends GrpcClient {
  async put(key: string, value: string, as: CallOptions = {}): Promise<number> {
    return Number((await this.call<PutResponse>('KV/Put', { key: b(key), value: b(value) }, as)).header.revision)
  }

  async get(key: string, fields: object = {}, as: CallOptions = {}): Promise<string | undefined> {
    return (await this.call<RangeResponse>('KV/Range', { key: b(key), ...fields }, as)).kvs[0]?.value.toString()
  }

  /** @throws Error with the reason of a refusal */
  async watch(key: string, fields: object = {}, as: CallOptions = {}): Promise<Stream<WatchResponse>> {
    const stream = this.stream<WatchResponse>('Watch/Watch', as)
    stream.send({ create_request: { key: b(key), ...fields } })
    const created = (await stream.next())!
    if (created.canceled) throw new Error(created.cancel_reason)
    return stream
  }
}

export interface StartedProxy {
  readonly child: Child
  readonly endpoint: string
  readonly client: Caller
  readonly metric: (name: string, page?: string) => Promise<number>
}

export async function spawnProxy(
  workbench: Workbench,
  endpoints: string,
  flags: readonly string[],
  kind: ServerKind,
  env?: Record<string, string>,
) {
  const endpoint = `127.0.0.1:${await freePort()}`
  const [program, first] = serverCommand(kind, '3.7')
  const own = [`--listen-addr=${endpoint}`, `--advertise-client-url=${endpoint}`, `--endpoints=${endpoints}`]
  const child = workbench.spawn(program, [...first, 'grpc-proxy', 'start', ...own, ...flags], {
    cwd: workbench.directory(),
    ...(env && { env }),
  })
  return { child, endpoint }
}

export async function startProxy(
  workbench: Workbench,
  endpoints: string,
  flags: readonly string[] = [],
  kind: ServerKind = 'quorate',
): Promise<StartedProxy> {
  const { child, endpoint } = await spawnProxy(workbench, endpoints, flags, kind)
  await logged(child, 'started gRPC proxy')
  const metric = async (name: string, page = '/proxy/metrics'): Promise<number> =>
    Number(new RegExp(`^${name} (.*)$`, 'm').exec(await (await fetch(`http://${endpoint}${page}`)).text())?.[1])
  return { child, endpoint, metric, client: workbench.own(new Caller(endpoint)) }
}

export const logged = (child: Child, text: string): Promise<boolean> =>
  waitFor(text, () => child.stderr.includes(text), { ...PATIENT, detail: () => child.stderr })

/** Returns the revisions of the events up to `last`. */
export async function revisionsUntil(stream: Stream<WatchResponse>, last: number): Promise<number[]> {
  const revisions: number[] = []
  while ((revisions.at(-1) ?? 0) < last)
    revisions.push(...(await stream.next())!.events.map(({ kv }) => Number(kv.mod_revision)))
  return revisions
}
