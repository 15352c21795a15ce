// All faults by name.
import { type Fault, fits } from './fault.ts'
import * as links from './links.ts'
import * as membership from './membership.ts'
import * as processes from './processes.ts'
import * as witness from './witness.ts'

export { type Fault, fits } from './fault.ts'

/** Runs the faults one after the other, one per round. */
export const inTurn = (name: string, faults: readonly Fault[]): Fault => {
  let next = 0
  const run: Fault['run'] = async (context) => {
    const fault = faults[next++ % faults.length]!
    context.note(fault.name)
    return fault.run(context)
  }
  return { name, summary: faults.map((fault) => fault.name).join(', '), run }
}

const SINGLE: readonly Fault[] = [
  processes.killMember,
  processes.killLeader,
  processes.killAll,
  processes.terminateLeader,
  processes.crashLoop,
  processes.pauseLeader,
  processes.pauseMember,
  processes.rollingRestart,
  links.partitionLeader,
  links.partitionReplicas,
  links.partitionMinority,
  links.partitionHalves,
  links.oneWay,
  links.partitionAll,
  links.slowLinks,
  links.lossyLinks,
  links.flakyLinks,
  membership.replaceMember,
  membership.removeLeader,
  membership.loseMajority,
  membership.promoteLearner,
  membership.blackholeUntilSnapshot,
  witness.cutBucket,
  witness.cutHost,
  witness.killWithoutBucket,
  witness.killHolder,
  witness.failInTurn,
  witness.lateClaim,
]

/** Runs a random fault each time, so that the effects of one meet the next. */
const mixed: Fault = {
  name: 'mixed',
  summary: 'one of the others, picked at random',
  flags: membership.SMALL_LOG_FLAGS,
  slowsWrites: true,
  async run(context) {
    const { members, hasWitness } = context.cluster
    const fault = context.random.pick(SINGLE.filter((each) => fits(each, members.length, hasWitness)))
    context.note(fault.name)
    return fault.run(context)
  },
}

export const FAULTS: readonly Fault[] = [...SINGLE, mixed]
