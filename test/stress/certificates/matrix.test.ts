// The whole certificate matrix, in both directions.

import t from 'tap'
import { compareVerdicts } from '../../compat/certificates/matrix.js'

compareVerdicts(t, 'all cases')
