import t from 'tap'
import type { RecoveredLog } from '../../env/index.ts'
import { systemClock } from '../../host/index.ts'
import { MemoryLogs, MemoryStores } from '../../storage/index.ts'
import { EmbeddedMember } from './embedded-member.ts'
import { AdvanceableClock } from './advanceable-clock.ts'
import { embeddedConfig } from './options.ts'
import { createControls } from './controls.ts'
import { SlowDisk } from './slow-disk.ts'

void t.test('the log that a start replays stays short over restarts, and is released', async (t) => {
  const clock = new AdvanceableClock(systemClock)
  const disk = new SlowDisk(clock)
  const logs = new MemoryLogs(disk)
  const starts: { readonly bytes: number; readonly recovered: RecoveredLog }[] = []
  const open = logs.open.bind(logs)
  logs.open = async () => {
    const opened = await open()
    const { recovered } = opened
    starts.push({ bytes: recovered.entries.reduce((sum, { data }) => sum + data.length, 0), recovered })
    return opened
  }
  // With this limit 14 MB of log trigger a snapshot.
  const member = new EmbeddedMember(embeddedConfig({ quorateMemoryLimit: '192Mi' }), {
    clock,
    logger: undefined,
    peers: undefined,
    members: 1,
    storage: { stores: new MemoryStores(disk), log: logs },
  })
  const controls = createControls({ members: [member], clock, disk, stop: () => member.stop() })
  t.teardown(controls.close)
  for (let run = 0; run < 2; run++) {
    await member.start()
    for (let i = 0; i < 10; i++) await controls.client.put('key', new Uint8Array(1e6))
    await member.stop()
  }
  await member.start()
  t.ok(starts[0]!.bytes > 1e7, 'the first run leaves its entries')
  t.ok(starts[1]!.bytes < 1e7, `the second run counts them towards its snapshot: ${starts[1]!.bytes} bytes are left`)
  t.equal(starts[1]!.recovered.entries.length, 0, 'the running member has released the entries')
})
