import t from 'tap'
import { MetricsRegistry } from '../../telemetry/metrics/index.ts'
import type { ServerEnvironment } from '../environment.ts'
import { MemoryBudget } from '../memory/memory-budget.ts'
import { clientMemory } from './memory.ts'

const GIB = 2 ** 30

t.test('the gRPC server can bound the garbage of the process', async (t) => {
  let bounds = 0
  const process = { availableBytes: GIB, source: 'machine', heapLimitBytes: GIB, share: 1 } as const
  const memory = new MemoryBudget(
    { memoryLimitBytes: GIB, maxRequestBytes: 2 ** 20, audit: undefined },
    { ...process, residentBytes: () => 0, boundGarbage: () => bounds++ },
  )
  const wired = clientMemory({ memory, metrics: new MetricsRegistry(new Map()) } as ServerEnvironment)
  bounds = 0
  wired?.boundGarbage?.()
  t.equal(bounds, 1)
})
