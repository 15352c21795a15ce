// The rolling upgrade from the last release, and the way back.
//
// Runs: long
import t from 'tap'
import { testBeside } from './mixed-clusters.js'
import { RELEASES } from './releases.js'

testBeside(t, RELEASES.at(-1)!)
