// The raft simulator, second half of the seeds: all invariants hold, and every interesting event occurs.
//
// Runs: computing
import { checkSeeds } from './raft/check-seeds.ts'

checkSeeds(2)
