// The whole certificate matrix, in both directions.

import t from 'tap'
import { compareVerdicts } from '../../compat/certificates/matrix.js'

t.setTimeout(10 * 60_000)

compareVerdicts(t, 'all cases')
