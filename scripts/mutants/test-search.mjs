// Tries mutants against test files, the nearest first.
//
// Every run tells what its file costs and which of all mutants it reaches. Later mutants thus skip the files that miss
// their line, and take the cheapest of the others. Rejected: measuring all files first, which takes as long as the gate.
import { testsNear } from '../test/nearness.mjs'
import { runTest } from './test-run.mjs'

/** Share of a mutant's budget for one file, and for its directory before other files get their turn. */
const SHARE = 1 / 3
/** Factor by which a mutant must slow a whole file down to count as a hang. */
const HANG_FACTOR = 4

export class TestSearch {
  #copy
  #files
  #seconds
  /** For each file, a run that did not fail. */
  #known = new Map()
  /** Files that are too long to tell a hang. */
  #long = new Set()
  /** Files that fail without a mutant, or by chance. */
  #unsound = new Set()

  /** `seconds` is the budget of each mutant. */
  constructor(copy, files, seconds) {
    this.#copy = copy
    this.#files = files
    this.#seconds = seconds
  }

  /** Resolves with the `verdict` and its `detail`. `chosen` files replace the nearest ones, and each gets the budget. */
  async judge({ name, source }, id, chosen) {
    const trial = { id, seconds: 0, tried: new Set() }
    const [passed, failed] = [[], []]
    for (const file of chosen ?? this.#nearest(source, trial)) {
      const secondsMax = this.#seconds * (chosen === undefined ? SHARE : 1)
      const run = await this.#run(file, trial, { id, secondsMax })
      const finding = await this.#findingOf(run, file, trial)
      if (finding !== undefined) {
        const replay = `npm run mutants -- --mutant ${name} --test ${file.inSuite}`
        return { verdict: 'found', detail: `${finding.slice(0, 200)} (${effortOf(trial)})\n  ${replay}` }
      }
      const isReached = run.reached.includes(id)
      if (run.failure !== undefined) {
        if (isReached) failed.push(file.inSuite)
        continue
      }
      // A mutant that acts may keep the test from the lines of others.
      if (!isReached || !this.#known.has(file)) this.#known.set(file, { ...run, isExact: !isReached })
      if (isReached) passed.push(run.isCut ? `${file.inSuite} (in part)` : file.inSuite)
    }
    const ending = chosen === undefined && trial.seconds >= this.#seconds ? ', out of time' : ''
    const detail = `ran in ${passed.join(', ') || 'no test'} (${effortOf(trial)}${ending})`
    if (failed.length > 0)
      return { verdict: 'undecided', detail: `failed without proof in ${failed.join(', ')}; otherwise ${detail}` }
    return { verdict: passed.length > 0 ? 'survived' : 'never run', detail }
  }

  *#nearest(source, trial) {
    const { own, beside, others } = testsNear(source, this.#files)
    const reaches = (file) => this.#known.get(file)?.reached.includes(trial.id)
    const isOpen = (file) =>
      !trial.tried.has(file) && !this.#unsound.has(file) && (reaches(file) || !this.#known.get(file)?.isExact)
    const cheapest = (files) =>
      files.filter(reaches).sort((a, b) => this.#known.get(a).seconds - this.#known.get(b).seconds)
    while (trial.seconds < this.#seconds) {
      const near = trial.seconds < this.#seconds * SHARE ? beside : []
      const far = [...cheapest([...beside, ...others]), ...others, ...beside]
      const file = [...own, ...cheapest(near), ...near, ...far].find(isOpen)
      if (file === undefined) return
      yield file
    }
  }

  /** Resolves with the failure or hang of `run`, if the mutant is its cause. */
  async #findingOf({ failure, isCut, reached, seconds, passed }, file, trial) {
    const isReached = reached.includes(trial.id)
    if (failure === undefined) return isCut && isReached ? this.#hangOf(file, trial, seconds) : undefined
    if (!isReached) return this.#dismiss(file, 'fails without a mutant', failure)
    const known = this.#known.get(file)
    const hasPassed = (run) => run.failure === undefined && (!run.isCut || run.passed > passed)
    const limits = { secondsMax: this.#seconds, passedMax: passed }
    const control = known?.isExact && hasPassed(known) ? known : await this.#run(file, trial, limits)
    if (control.failure !== undefined) return this.#dismiss(file, 'fails without a mutant', control.failure)
    if (!hasPassed(control)) return this.#dismiss(file, 'needs more --seconds to pass without a mutant', failure)
    const again = await this.#run(file, trial, { id: trial.id, ...limits })
    return again.failure === undefined ? this.#dismiss(file, 'fails by chance', failure) : failure
  }

  async #hangOf(file, trial, seconds) {
    if (this.#long.has(file)) return undefined
    const control = await this.#run(file, trial, { secondsMax: seconds / HANG_FACTOR })
    if (control.failure !== undefined) return this.#dismiss(file, 'fails without a mutant', control.failure)
    if (!control.isCut) return `hangs for ${seconds.toFixed(0)} s in a file of ${control.seconds.toFixed(1)} s`
    this.#long.add(file)
    return undefined
  }

  async #run(file, trial, options) {
    const run = await runTest(this.#copy, file, options)
    trial.tried.add(file)
    trial.seconds += run.seconds
    return run
  }

  #dismiss(file, reason, failure) {
    this.#unsound.add(file)
    console.log(`# ${file.inSuite} ${reason}, and does not count: ${failure.slice(0, 200)}`)
  }
}

const effortOf = ({ tried, seconds }) => `files tried: ${tried.size}, ${seconds.toFixed(0)} s`
