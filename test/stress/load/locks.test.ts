// Runs: alone
import t from 'tap'
import { holdsMany } from '../../integration/embed/many-locks.ts'

t.test('one client holds 10,000 locks and 10,000 watches on a few streams', (t) => holdsMany(t, 10_000))
