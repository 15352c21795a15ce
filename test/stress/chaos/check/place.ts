// Assigns every operation a position in the order of the ground truth, and checks its response there.
//
// An effective write is the only one at its revision; any other operation saw the state at the revision of its
// response. So a position is a revision, and no search is needed: writes without a response are found by their unique
// values, and deletes without a response are matched with the remaining deletions, earliest call first. (Any call that
// began before everything later in the order had returned is good for a deletion, and that bound only grows with the
// revision: taking the earliest call leaves no other deletion worse off, as long as the ranges of
// deletes are equal or disjoint.)
import { describeOperation, isWriteRequest, type KvResponse, type Operation } from '../history.ts'
import { describeAnswer, describeChanges, sameAnswer, sameChanges, type Truth } from './truth.ts'
import { violation, type Violation } from './violation.ts'

export interface Placed {
  readonly operation: Operation
  readonly revision: number
  /** Whether the operation made this revision. If not, it saw the state at this revision. */
  readonly changed: boolean
}

export interface Placement {
  readonly placed: readonly Placed[]
  readonly violations: readonly Violation[]
  /** Number of acknowledged writes that changed something. */
  readonly acknowledgedWrites: number
  /** Number of acknowledged writes that are missing in the truth. */
  readonly lostWrites: number
  /** Number of writes without a response that were applied. */
  readonly unansweredApplied: number
}

/** `isExplained` tells whether a revision has another cause than these operations, such as the end of a lease. */
export const placeOperations = (
  operations: readonly Operation[],
  truth: Truth,
  isExplained = (_revision: number) => false,
): Placement => {
  const placing = new Placing(truth)
  for (const operation of operations) if (operation.answer !== undefined) placing.answered(operation, operation.answer)
  for (const operation of operations) if (operation.answer === undefined) placing.unanswered(operation)
  placing.rest(isExplained)
  return placing
}

class Placing implements Placement {
  readonly placed: Placed[] = []
  readonly violations: Violation[] = []
  acknowledgedWrites = 0
  lostWrites = 0
  unansweredApplied = 0
  readonly #truth: Truth
  /** The operation that made each revision. */
  readonly #owners = new Map<number, Operation>()
  /** Deletes without a response. */
  readonly #openDeletes: Operation[] = []

  constructor(truth: Truth) {
    this.#truth = truth
  }

  answered(operation: Operation, answer: KvResponse): void {
    const claims = claimsChange(operation, answer)
    if (claims) this.acknowledgedWrites++
    if (answer.revision > this.#truth.revision) {
      if (claims) this.lostWrites++
      const rule = claims ? 'lost write' : 'future read'
      this.#report(rule, operation, `the store ended at revision ${this.#truth.revision}`)
      return
    }
    if (claims) this.#placeWrite(operation, answer)
    else this.#placeRead(operation, answer)
    this.#checkOnce(operation)
  }

  #placeWrite(operation: Operation, answer: KvResponse): void {
    const { revision } = answer
    const expected = this.#truth.execute(operation.request, revision - 1)
    const found = this.#truth.changesAt(revision)
    if (!sameChanges(expected.changes, found)) {
      const text = `revision ${revision} holds ${describeChanges(found)}, expected ${describeChanges(expected.changes)}`
      const half = valuesOf(operation).some((value) => this.#truth.revisionsOf(value).includes(revision))
      if (!half) this.lostWrites++
      this.#report(half ? 'wrong answer' : 'lost write', operation, text)
      return
    }
    if (!sameAnswer(expected, answer)) this.#wrongAnswer(operation, expected, answer)
    this.#claim(operation, revision)
  }

  #placeRead(operation: Operation, answer: KvResponse): void {
    const expected = this.#truth.execute(operation.request, answer.revision)
    if (expected.changes.length > 0)
      this.#report('wrong answer', operation, `it should have changed ${describeChanges(expected.changes)}`)
    else if (!sameAnswer(expected, answer)) this.#wrongAnswer(operation, expected, answer)
    this.placed.push({ operation, revision: answer.revision, changed: false })
  }

  /** A unique value must be in a single revision, that of its own operation. */
  #checkOnce(operation: Operation): void {
    for (const value of valuesOf(operation)) {
      const others = this.#truth.revisionsOf(value).filter((revision) => this.#owners.get(revision) !== operation)
      if (others.length > 0)
        this.#report('applied twice', operation, `${value} is also in revision ${others.join(', ')}`)
    }
  }

  unanswered(operation: Operation): void {
    const { request } = operation
    if (!isWriteRequest(request)) return
    const values = valuesOf(operation)
    const onlyAction = request.then[0]
    if (operation.isRefused === true) {
      const revisions = values.flatMap((value) => this.#truth.revisionsOf(value))
      if (revisions.length > 0) this.#report('refused write', operation, `it is in revision ${revisions[0]}`)
      return
    }
    if (values.length === 0) {
      if (onlyAction?.type !== 'delete' || request.then.length !== 1 || request.compare !== undefined)
        throw new Error(`a write without a unique value must be one delete: ${describeOperation(operation)}`)
      this.#openDeletes.push(operation)
      return
    }
    const revision = this.#truth.revisionsOf(values[0]!)[0]
    if (revision === undefined) return
    const expected = this.#truth.execute(request, revision - 1)
    const found = this.#truth.changesAt(revision)
    if (!sameChanges(expected.changes, found))
      this.#report('wrong answer', operation, `revision ${revision} holds ${describeChanges(found)}`)
    this.unansweredApplied++
    this.#claim(operation, revision)
    this.#checkOnce(operation)
  }

  /** Assigns the remaining revisions to deletes without a response, or reports them. */
  rest(isExplained: (revision: number) => boolean): void {
    const open = this.#openDeletes.sort((a, b) => a.invokedMs - b.invokedMs)
    for (let revision = this.#truth.firstRevision + 1; revision <= this.#truth.revision; revision++) {
      if (this.#owners.has(revision) || isExplained(revision)) continue
      const changes = this.#truth.changesAt(revision)
      if (changes.length === 0) continue // a gap, reported by checkTruth
      const fits = ({ request }: Operation): boolean =>
        sameChanges(this.#truth.execute(request, revision - 1).changes, changes)
      const operation = open.find(fits)
      if (operation === undefined) {
        const text = `revision ${revision}, ${describeChanges(changes)}, is of no operation`
        this.violations.push(violation('phantom', text))
        continue
      }
      open.splice(open.indexOf(operation), 1)
      this.unansweredApplied++
      this.#claim(operation, revision)
    }
  }

  #claim(operation: Operation, revision: number): void {
    const owner = this.#owners.get(revision)
    if (owner !== undefined) {
      this.#report('wrong answer', operation, `revision ${revision} is also the answer of ${describeOperation(owner)}`)
      return
    }
    this.#owners.set(revision, operation)
    this.placed.push({ operation, revision, changed: true })
  }

  #wrongAnswer(operation: Operation, expected: Omit<KvResponse, 'revision'>, answer: KvResponse): void {
    const text = `answered ${describeAnswer(answer)}, expected ${describeAnswer(expected)}`
    this.#report('wrong answer', operation, text)
  }

  #report(rule: Violation['rule'], operation: Operation, text: string): void {
    this.violations.push(violation(rule, `${describeOperation(operation)}: ${text}`))
  }
}

/** Returns whether the response shows that the operation made a revision. */
const claimsChange = ({ request }: Operation, { succeeded, results }: KvResponse): boolean =>
  (succeeded ? request.then : request.otherwise).some(
    ({ type }, i) => type === 'put' || (type === 'delete' && (results[i]?.length ?? 0) > 0),
  )

const valuesOf = ({ request }: Operation): string[] =>
  [...request.then, ...request.otherwise].flatMap((action) => (action.type === 'put' ? [action.value] : []))
