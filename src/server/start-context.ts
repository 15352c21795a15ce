// Parts of a server that exist before its member, and that each later stage of the start builds on.

import type { Audit } from '../telemetry/audit/index.js'
import type { ServerConfig } from './config/index.js'
import type { MonitoringDeps } from '../api/http/index.js'
import type { WitnessStore } from '../env/index.js'
import type { Tracing } from '../telemetry/tracing/index.js'
import type { PeerDialTls } from '../net/index.js'
import type { DataDir } from './bootstrap/data-dir.js'
import type { ServerEnvironment } from './environment.js'
import type { LoggedEventHistory } from './event-history.js'
import type { Limits } from './limits/index.js'
import type { Ports } from './ports/ports.js'
import type { Resources } from './resources.js'
import type { StartReport } from './start-report.js'
import type { BudgetedIndexBuilder } from './memory/budgeted-index-builder.js'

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
