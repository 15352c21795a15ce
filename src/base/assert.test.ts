import t from 'tap'
import { assertAscending, invariant, InvariantViolation } from './assert.ts'

const textOf = (fail: () => void): string => {
  try {
    fail()
  } catch (error) {
    return error instanceof InvariantViolation ? error.message : `another error: ${String(error)}`
  }
  return 'none'
}

t.test('fills the values into the message', async (t) => {
  const term: number = 7
  t.equal(
    textOf(() => invariant(term === 8, 'term % of member % is behind %', term, 2n ** 63n, 'the log')),
    'term 7 of member 9223372036854775808 is behind the log',
  )
  t.equal(
    textOf(() => invariant(term === 8, 'plain')),
    'plain',
  )
})

t.test('keeps placeholders inside values', async (t) => {
  const known: boolean = false
  t.equal(
    textOf(() => invariant(known, 'metric % of %', 'a%b$&', 1)),
    'metric a%b$& of 1',
  )
})

t.test('does nothing when the condition holds', async (t) => {
  t.equal(
    textOf(() => invariant(t !== undefined, 'never told %', 1)),
    'none',
  )
})

t.test('names the first constants that do not ascend', async (t) => {
  t.equal(
    textOf(() => assertAscending({ A: 1, B: 2, C: 3 })),
    'none',
  )
  t.equal(
    textOf(() => assertAscending({ A: 1, B: 2, C: 2 })),
    'B must be below C',
  )
})
