// A healthy simulated cluster for tests with a script, and clients with one endpoint whose calls the test can replace.

import { seededRandom } from '#support/base.ts'
import { type Link, LinkedClient, ServerChannel } from '#src/client/index.ts'
import { MEMBER } from '#src/env/index.ts'
import type { ReportEvent } from '#src/index.ts'
import { ProcessClock, Timeline } from './clock.ts'
import { Cluster } from './cluster.ts'
import { Network, SimLink } from './link.ts'
import { Truth } from './truth.ts'

export interface Program {
  readonly client: LinkedClient
  readonly clock: ProcessClock
  readonly reports: ReportEvent[]
  /** Runs before each call and each response of a stream, and may throw or change it. `nth` counts the method's calls. */
  before: (method: string, nth: number, responses: number, response?: unknown) => Promise<void> | void
}

export interface Stage {
  readonly timeline: Timeline
  readonly admin: LinkedClient
  readonly program: (options?: { readonly hasHook?: boolean }) => Program
}

export const onStage = (play: (stage: Stage) => Promise<void>): Promise<void> => {
  const timeline = new Timeline()
  const cluster = new Cluster(timeline, seededRandom(1), new Truth())
  const network = new Network(timeline, cluster, seededRandom(2))
  const program: Stage['program'] = ({ hasHook = true } = {}) => {
    const [clock, inner] = [new ProcessClock(timeline), new SimLink(network, 0, MEMBER)]
    const counts = new Map<string, number>()
    const count = (name: string): number => counts.set(name, (counts.get(name) ?? 0) + 1).get(name)!
    const link: Link = {
      endpoint: inner.endpoint,
      close: () => undefined,
      unary: async (service, method, ...rest) => {
        await self.before(method.name, count(method.name), 0)
        return inner.unary(service, method, ...rest)
      },
      async *stream(service, method, ...rest) {
        let responses = 0
        const nth = count(method.name)
        await self.before(method.name, nth, responses)
        for await (const response of inner.stream(service, method, ...rest)) {
          await self.before(method.name, nth, ++responses, response)
          yield response
        }
      },
    }
    const reports: ReportEvent[] = []
    const channel = new ServerChannel({
      links: [link],
      clock,
      stayAwake: () => () => undefined,
      timeoutMs: 10_000,
      onEvent: hasHook ? (event) => void ('level' in event && reports.push(event)) : undefined,
    })
    const self: Program = { client: new LinkedClient(channel), clock, reports, before: () => undefined }
    return self
  }
  const run = async (): Promise<void> => {
    await cluster.start('first')
    const admin = program().client
    await admin.get('any')
    await play({ timeline, admin, program })
  }
  return timeline.run(run(), 900_000)
}
