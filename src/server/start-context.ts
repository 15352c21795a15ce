// Parts of a server that exist before its member, and that each later stage of the start builds on.

import type { Audit } from '../telemetry/audit/index.ts'
import type { ServerConfig } from './config/index.ts'
import type { MonitoringDeps } from '../api/http/index.ts'
import type { WitnessStore } from '../env/index.ts'
import type { Tracing } from '../telemetry/tracing/index.ts'
import type { PeerDialTls } from '../net/index.ts'
import type { DataDir } from './bootstrap/data-dir.ts'
import type { ServerEnvironment } from './environment.ts'
import type { LoggedEventHistory } from './event-history.ts'
import type { Limits } from './limits/index.ts'
import type { Ports } from './ports/ports.ts'
import type { Resources } from './resources.ts'
import type { StartReport } from './start-report.ts'
import type { BudgetedIndexBuilder } from './memory/budgeted-index-builder.ts'

export interface StartContext {
  /** The configuration, with port 0 replaced by the bound port, and with any members found in SRV records. */
  readonly config: ServerConfig
  /** Environment with the file system of the data directory, and a signal that aborts when the server closes. */
  readonly env: ServerEnvironment
  readonly dataDir: DataDir
  readonly ports: Ports
  /** TLS for connections to other members, with the names that their certificates must contain. */
  readonly dial: PeerDialTls
  readonly report: StartReport
  readonly eventHistory: LoggedEventHistory
  readonly indexes: BudgetedIndexBuilder
  readonly monitoring: MonitoringDeps
  /** Distributed tracing; undefined when it is disabled. */
  readonly tracing: Tracing | undefined
  /** Audit log; undefined when it is disabled. */
  readonly audit: Audit | undefined
  /** Store of the witness; undefined without `--quorate-witness`. */
  readonly witnessStore: WitnessStore | undefined
  /** Limits by prefix and client; undefined without a limits file. */
  readonly limits: Limits | undefined
  /** Takes ownership of all that a stage opens, and closes it in reverse order. */
  readonly resources: Resources
}
