// Builds and runs the generator of Kubernetes' traffic (go/kubernetes-load), and makes the certificates of its servers.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { buildGoProgram } from './go-program.mjs'

const HUNG_MS = 600_000
const SAMPLE_MS = 250

export class KubernetesTraffic {
  #generator
  #scale

  /** `scale` multiplies the number of objects. */
  constructor(workbench, scale) {
    this.#scale = scale
    this.lab = workbench.own(new CertificateLab())
    process.once('exit', () => this.lab.close())
    this.lab.createCa('ca')
    for (const name of ['server', 'client']) this.lab.certificate('ca', name)
    this.#generator = buildGoProgram(workbench, 'kubernetes-load')
  }

  get serverFlags() {
    const path = this.lab.path('server')
    return [`--cert-file=${path}.crt`, `--key-file=${path}.key`, '--quota-backend-bytes=8589934592']
  }

  /**
   * Runs the generator. Once it is ready, `around` gets the servers, the leader first, and a function that starts it.
   * With -duration=0 that function takes the work for which the load lasts.
   */
  async send(cluster, flags, around = (_, load) => load()) {
    const servers = await cluster.leaderFirst()
    const args = [
      `-endpoints=${servers.map(urlOf)}`,
      `-ca=${this.lab.path('ca')}.crt`,
      `-scale=${this.#scale}`,
      ...flags,
    ]
    // Listers stand for other machines: their decoding must not take the cores from servers and writers.
    const niceness = flags.some((flag) => flag.startsWith('-listers')) ? 19 : 0
    const child = spawn('nice', [`-n${niceness}`, this.#generator, ...args], {
      stdio: ['pipe', 'pipe', 'inherit'],
      timeout: HUNG_MS * Math.max(1, this.#scale),
    })
    const end = () => child.kill()
    process.once('exit', end)
    const exited = once(child, 'close')
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
    const nextLine = async () => {
      const { done, value } = await lines.next()
      if (done && (await exited)[0] !== 0)
        throw new Error(`the load ${child.killed ? 'hung' : 'failed'}: ${flags.join(' ')}`)
      return value
    }
    try {
      if ((await nextLine()) === undefined) return undefined
      return await around(servers, async (meanwhile) => {
        child.stdin.write('\n')
        await meanwhile?.()
        child.stdin.end()
        return JSON.parse(await nextLine())
      })
    } finally {
      process.off('exit', end)
      end()
    }
  }
}

export function urlOf({ port }) {
  return `https://127.0.0.1:${port}`
}

/** Adds to the figures of `load` the CPU time and anonymous memory of all members, and the leader's busy time. */
export async function measure(servers, load) {
  const sum = (of) => servers.reduce((total, server) => total + of(server), 0)
  const [leader] = servers
  let peakMib = 0
  let lost
  const sample = () => {
    try {
      peakMib = Math.max(
        peakMib,
        sum((server) => server.memory().ownMib),
      )
    } catch (error) {
      lost = error
    }
  }
  const timer = setInterval(sample, SAMPLE_MS)
  const [cpuBefore, busyBefore] = [sum((server) => server.cpuSeconds()), leader.mainThreadSeconds()]
  const figures = await load().finally(() => clearInterval(timer))
  if (lost !== undefined) throw new Error('a member has exited', { cause: lost })
  const busyUs = ((leader.mainThreadSeconds() - busyBefore) * 1e6) / figures.updates
  return {
    ...figures,
    peakMib,
    endMib: sum((server) => server.memory().ownMib),
    cpuSeconds: sum((server) => server.cpuSeconds()) - cpuBefore,
    // Go spreads etcd's work over its threads.
    mainThreadUs: leader.kind === 'etcd' ? undefined : busyUs,
  }
}
