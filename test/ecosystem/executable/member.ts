// One member that runs in a bare system, where only its own directory is writable.
import type { ClusterMember, StartFlags } from '../../support/cluster.ts'
import { etcdctl } from '../../support/etcdctl.ts'
import type { Workbench } from '../../support/workbench.ts'
import type { BareSystem } from './bare-system.ts'

/** qemu on a busy machine is slow. */
export const PATIENT = ['--dial-timeout=100s', '--command-timeout=100s']
const COMMAND_TIMEOUT_MS = 200_000
export const START_TIMEOUT_MS = 6 * 60_000

export class BareMember {
  /** The parent of the data directory. */
  readonly directory: string
  readonly member: ClusterMember

  private constructor(directory: string, member: ClusterMember) {
    this.directory = directory
    this.member = member
  }

  /** Does not start it. */
  static async make(workbench: Workbench): Promise<BareMember> {
    const directory = workbench.directory()
    const cluster = await workbench.makeCluster({ size: 1, directory, flags: ['--bcrypt-cost=4'] })
    const member = cluster.members[0]!
    member.useFlags({ initialCluster: cluster.initialCluster() })
    return new BareMember(directory, member)
  }

  start(system: BareSystem, flags: StartFlags = {}): Promise<void> {
    this.member.launch({ ...flags, command: system.command('etcd', { writable: [this.directory] }) })
    return this.member.ready(START_TIMEOUT_MS)
  }

  /**
   * Returns the output of etcdctl.
   * @throws when it fails.
   */
  async etcdctl(...args: readonly string[]): Promise<string> {
    const options = { version: '3.7', timeoutMs: COMMAND_TIMEOUT_MS } as const
    const { code, stdout, stderr } = await etcdctl(this.member.endpoint, [...PATIENT, ...args], options)
    if (code !== 0) throw new Error(`etcdctl ${args.join(' ')}: ${stderr}`)
    return stdout.trim()
  }
}
