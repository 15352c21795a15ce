// The certificate matrix. test/stress/certificates also dials every case.
//
// Runs: release

import t from 'tap'
import { compareVerdicts } from './matrix.ts'

compareVerdicts(t, 'main cases')
