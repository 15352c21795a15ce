// Keeps an archiver without keys from copying an encrypted cluster in plain text, unless the operator has chosen that.
// A new archive is refused. One that exists continues, since a gap in the backup would be worse, and is reported.

import { type Endpoint, hasCode } from '../../../client/index.ts'
import { etcdserverpb } from '../../../proto/index.ts'

const { MaintenanceService } = etcdserverpb
const CALL_TIMEOUT_MS = 5_000
const REMEDY = 'give --quorate-encryption-keys FILE, or --allow-unencrypted for an archive in plain text'

export interface PlainCheckOptions {
  /** The settings mention keys, but give none. That counts like an encrypted cluster. */
  readonly expectsKeys: boolean
  /** Called if the archive must not begin. The archiver writes nothing, and should be closed. */
  readonly onRefused: (message: string) => void
}

export class PlainCheck {
  readonly #options: PlainCheckOptions
  readonly #report: (problem: string) => void
  #exists = false
  /** The report stays for this run, or it would come and go in a cluster of encrypted and plain members. */
  #isReported = false

  constructor(options: PlainCheckOptions, report: (problem: string) => void) {
    this.#options = options
    this.#report = report
  }

  /** Call it once the archive has a file, or is about to get one. */
  noteExists(): void {
    this.#exists = true
  }

  /** @throws after `onRefused`, or the error of the call */
  async check(member: Endpoint, signal: AbortSignal): Promise<void> {
    const { expectsKeys, onRefused } = this.#options
    if (this.#isReported || !(expectsKeys || (await isEncrypted(member, signal)))) return
    const cause = expectsKeys ? 'the settings mention encryption keys' : 'the cluster encrypts its data'
    const problem = `${cause}, but the archiver has no keys: ${REMEDY}`
    if (!this.#exists) {
      onRefused(problem)
      throw new Error(problem)
    }
    this.#isReported = true
    this.#report(problem)
  }
}

async function isEncrypted(member: Endpoint, signal: AbortSignal): Promise<boolean> {
  const call = { timeoutMs: CALL_TIMEOUT_MS, signal }
  const request = new etcdserverpb.StatusRequest()
  try {
    return (await member.unary(MaintenanceService, MaintenanceService.methods.status, request, call)).encrypted
  } catch (error) {
    // Other servers of etcd's protocol may lack the call.
    if (hasCode(error, 'UNIMPLEMENTED')) return false
    throw error
  }
}
