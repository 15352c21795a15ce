// `startEtcd`: a complete etcd server in this process.

import type { TestHooks } from '../../client/api.js'
import { tieTo } from '../../client/index.js'
import { systemClock } from '../../host/index.js'
import { MemoryLogs, MemoryStores } from '../../storage/index.js'
import type { Etcd, EtcdOptions } from './api.js'
import { startUnlessAborted } from './abort.js'
import { EmbeddedMember } from './embedded-member.js'
import { MovedClock } from './moved-clock.js'
import { MEMORY, embeddedConfig } from './options.js'
import { createControls } from './controls.js'
import { SlowDisk } from './slow-disk.js'

/**
 * Resolves when clients are served. Does not touch the process outside of the server: no signal handlers, output or
 * settings.
 * @throws OptionRefused with etcd's message, TypeError for unknown options
 */
export async function startEtcd(options: EtcdOptions = {}): Promise<Etcd> {
  const clock = new MovedClock(systemClock)
  const disk = (options.dataDir ?? MEMORY) === MEMORY ? new SlowDisk(clock) : undefined
  const member = new EmbeddedMember(embeddedConfig(options), {
    clock,
    logger: options.logger,
    storage: disk && { stores: new MemoryStores(disk), log: new MemoryLogs(disk) },
    peers: undefined,
    members: 1,
  })
  const controls = createControls({ members: [member], clock, disk, stop: () => member.stop() })
  const close = await startUnlessAborted(options.signal, () => member.start(options.signal), controls.close)
  return {
    ...controls,
    close,
    [Symbol.asyncDispose]: close,
    get endpoint() {
      return member.clientUrls[0]!
    },
    get endpoints() {
      return member.clientUrls
    },
  }
}

/** Starts a server for the tests of one file. It is reset before each test, and closed after the last one. */
export async function testEtcd(hooks: TestHooks, options?: EtcdOptions): Promise<Etcd> {
  const tie = tieTo(hooks)
  const etcd = await startEtcd(options)
  tie(etcd.reset, etcd.close)
  return etcd
}
