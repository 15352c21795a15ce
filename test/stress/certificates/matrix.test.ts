// The whole certificate matrix, in both directions.

import t from 'tap'
import { compareVerdicts } from '../../compat/certificates/matrix.ts'

compareVerdicts(t, 'all cases')
