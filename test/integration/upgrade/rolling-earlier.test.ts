// The rolling upgrade from each release before the last, and the way back.
//
// Runs: nightly, long
import t from 'tap'
import { testBeside } from './mixed-clusters.js'
import { RELEASES } from './releases.js'

for (const release of RELEASES.slice(0, -1)) testBeside(t, release)
