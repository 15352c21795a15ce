// Runs: own process
import { availableParallelism } from 'node:os'
import { Worker } from 'node:worker_threads'
import t from 'tap'
import { lacks } from '#support/host/platform.ts'
import { wasOnlyPreempted } from './preemption.ts'

t.test('tells a thread that loses its core from one that also sleeps', { skip: lacks.proc }, async (t) => {
  const rivals = Array.from({ length: availableParallelism() + 1 }, () => new Worker('for (;;);', { eval: true }))
  t.teardown(() => Promise.all(rivals.map((rival) => rival.terminate())))
  await Promise.all(rivals.map((rival) => new Promise((resolve) => rival.once('online', resolve))))
  const isPreemptedWithin = (ms: number, between: () => unknown): boolean => {
    wasOnlyPreempted()
    for (const endMs = performance.now() + ms; performance.now() < endMs;) {
      between()
      for (const busyMs = performance.now() + 10; performance.now() < busyMs;);
      if (wasOnlyPreempted()) return true
    }
    return false
  }
  const word = new Int32Array(new SharedArrayBuffer(4))
  t.ok(isPreemptedWithin(20_000, () => undefined))
  t.notOk(isPreemptedWithin(150, () => Atomics.wait(word, 0, 0, 20)))
})
