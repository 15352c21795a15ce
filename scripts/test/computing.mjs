/** Flags of Node.js for work that only computes: simulations and lint. */
export const COMPUTING_FLAGS = [
  // Simulated disks allocate many buffers, and by default each 64 MiB of them start a full collection.
  '--external-memory-accounted-in-global-limit',
  '--initial-old-space-size=256',
  '--min-semi-space-size=16',
  // Ten times the default: in a short run, the last optimisation of most functions costs more than it gains.
  '--invocation-count-for-turbofan=30000',
]
