import t from 'tap'
import { TransferCooldown } from './cooldown.ts'

const HOUR_MS = 3_600_000

t.test('doubles across members up to two hours, and starts afresh after two without a transfer', async (t) => {
  let [cooldown, nowMs] = [new TransferCooldown(1000), 0]
  const lengths = []
  for (let term = 1; term <= 11; term++) {
    cooldown.begin(term, nowMs)
    const next = new TransferCooldown(1000)
    next.learn(cooldown.told(nowMs), nowMs)
    const { cooldownMs } = next.told(nowMs)
    t.same([next.isOver(nowMs + cooldownMs - 1), next.isOver(nowMs + cooldownMs)], [false, true])
    lengths.push(cooldownMs / 1000)
    ;[cooldown, nowMs] = [next, nowMs + cooldownMs]
  }
  t.same(lengths, [10, 20, 40, 80, 160, 320, 640, 1280, 2560, 5120, 7200])
  cooldown.begin(12, nowMs + HOUR_MS)
  t.equal(cooldown.told(nowMs + HOUR_MS).cooldownMs, 10_000)
})

t.test('late probes do not prolong it', async (t) => {
  const cooldown = new TransferCooldown(1000)
  cooldown.begin(3, 0)
  cooldown.learn(cooldown.told(0), 9000)
  cooldown.learn({ transferTerm: 2, cooldownMs: 80_000, sinceTransferMs: 0 }, 9000)
  t.ok(cooldown.isOver(10_000))
})
