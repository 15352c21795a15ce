// Takes one rule of the witness out of the code, so that the simulator can show that it is needed.

import { readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { RawNode } from '#src/core/raft/index.ts'
import type { RaftConfig, RaftState } from '#src/core/raft/index.ts'
import { MessageType } from '#src/core/raft/pb.ts'
import type * as Decision from '#src/core/raft/witness-decision.ts'
import type { Witness } from '#src/core/raft/witness.ts'
import type { SimOptions } from './options.ts'
import type { WorldHooks } from './world.ts'

/** Pairs of a text of the code and its replacement. */
export type Edits = readonly (readonly [RegExp, string])[]

export interface Rule {
  readonly edits: Edits
  /** Changes the node, for a part of the rule that lies outside the witness's file. */
  readonly tamper?: (node: RawNode) => void
  /** Options that make the failure likely, and the first seed that shows it. */
  readonly options: Partial<SimOptions>
  readonly seed: number
}

const never = (condition: RegExp): Edits[number] => [condition, '(false)']
export const NO_OLD_LOG: Edits[number] = [
  /\(record\.holder === 'free' \? lastTerm : term\) < record\.term \|\| lastIndex < record\.index/,
  'false',
]
const NO_FRESH_ENTRY: Edits = [
  [/(?<=freshIndex = )this\.#appendEmpty\(\)/, '(raft.wantAppendToAll(), raft.log.lastIndex)'],
]

const PAIR = { voters: 2, confChanges: 0, spurts: 30, proposals: 60 }
const CHANGING = { spurts: 30, confChanges: 6, witnessTrouble: 0, partitions: 2, proposals: 60 }
const CUT = { ...PAIR, partitions: 10, campaigns: 2, witnessTrouble: 0 }
const ONE_LEADER = { ...PAIR, crashes: 0, campaigns: 0, transfers: 0, checkQuorum: false, preVote: true }
const LATE_REQUESTS = { ...ONE_LEADER, suspicions: 5, witnessTrouble: 15, electionTicks: 3 }
const IDLE_THIRD_MEMBER = {
  voters: 3,
  learners: 0,
  confChanges: 3,
  spurts: 30,
  proposals: 0,
  witnessTrouble: 0,
  transfers: 0,
  partitions: 10,
  dropRate: 0.1,
  campaigns: 5,
  crashes: 4,
  flagChanges: 60,
  checkQuorum: false,
  preVote: true,
}

export const RULES: Readonly<Record<string, Rule>> = {
  holder: { seed: 6, options: CUT, edits: [never(/\(record\.holder !== 'free' && record\.holder !== self\)/)] },
  ticket: {
    seed: 3142,
    options: CHANGING,
    edits: [never(/\(ticket\?\.partner !== partner \|\| ticket\.id !== record\.id\)/)],
  },
  settled: {
    seed: 528,
    options: CHANGING,
    edits: [[/facts\.changedAt <= facts\.applied && !facts\.hasPendingSnapshot/, 'true']],
  },
  erase: {
    seed: 37,
    options: CHANGING,
    edits: [never(/\(endsPair\(decodeConfChange\(type, data\), this\.#raft\.id, ticket\.partner\)\)/)],
  },
  'fresh-entry': { seed: 230, options: IDLE_THIRD_MEMBER, edits: NO_FRESH_ENTRY },
  // The obvious rule against a removed member is not enough: a member can lose its ticket, and then vote for anybody.
  'fresh-entry, even if a member with a ticket votes only for its partner': {
    seed: 10392,
    options: IDLE_THIRD_MEMBER,
    edits: NO_FRESH_ENTRY,
    tamper(node) {
      const step = node.step.bind(node)
      node.step = (message) => {
        const { hasTicket = false, partner } = node.witnessStatus ?? {}
        if (message.type !== MessageType.MsgVote || !hasTicket || message.from === partner) step(message)
      }
    },
  },
  'current-offer': { seed: 6202, options: CHANGING, edits: [[/offer\.index >= facts\.changedAt/, 'true']] },
  offer: {
    seed: 74,
    options: { ...PAIR, crashes: 3, flagChanges: 40, witnessTrouble: 0 },
    edits: [never(/\(!hasPartnerTicket\(facts\)\)/)],
  },
  'caught-up': {
    seed: 6,
    options: CUT,
    edits: [[/Math\.min\(facts\.stable, facts\.partnerMatch\) >= facts\.committed/, 'true']],
  },
  'later-term': {
    seed: 6,
    options: CUT,
    edits: [never(/\(record\.term > facts\.term\)/), NO_OLD_LOG],
  },
  'stop-first': {
    seed: 22,
    options: LATE_REQUESTS,
    edits: [
      [/if \(facts\.isAlone\)\s+return false/, ''],
      [/if \(pending\.purpose === 'release'\)/, "if (pending.purpose === 'release' && !this.#setClaim(undefined))"],
    ],
  },
  'own-vote': { seed: 51, options: CUT, edits: [[/ && facts\.hasOwnVote/, '']] },
  'synced-claim': {
    seed: 473,
    options: { ...CUT, crashes: 4 },
    edits: [[/facts\.stable >= facts\.tenure\.claimIndex/, 'true']],
  },
  'one-term': {
    seed: 93,
    options: CUT,
    edits: [[/record\.term !== raft\.term \|\| /, '']],
    tamper(node) {
      const raft = node['raft']
      const [becomeFollower, becomeLeader] = [raft.becomeFollower.bind(raft), raft.becomeLeader.bind(raft)]
      let wasAlone = false
      raft.becomeFollower = (...to) => {
        if (raft.role === 'leader') wasAlone = raft.isAlone
        becomeFollower(...to)
      }
      raft.becomeLeader = () => {
        becomeLeader()
        if (wasAlone) raft.claimedTerm = raft.term
      }
    },
  },
  'one-request': {
    seed: 87,
    options: LATE_REQUESTS,
    edits: [
      never(/\(pending\?\.request !== request\)/),
      [/const \{ pending, changes \} = this\.#requests/, 'const { pending, changes } = request'],
      [/this\.#requests\.unsent = undefined/, '$&; if (request) request.pending = this.#requests.pending'],
    ],
  },
  nonce: {
    seed: 360,
    options: { ...LATE_REQUESTS, suspicions: 15, spurts: 60 },
    edits: [
      [/const nonce = drawRecordNumber\(this\.#raft\.config\.random\)/, 'const nonce = 1'],
      // Two claims have the same content only if they name the same entry. That is too rare for a search.
      [/tenure\.claimIndex \?\? record\.index/, 'record.index'],
    ],
  },
}

/** The files with rules. The last imports the others. */
export const FILES = ['witness-decision', 'witness-ticket', 'witness'].map((name) =>
  import.meta.resolve(`#src/core/raft/${name}.ts`),
)

const CODES = FILES.map((url) =>
  stripTypeScriptTypes(readFileSync(new URL(url), 'utf8')).replace(/^ +invariant\(.*$/gm, ''),
)

/** Returns URLs of `FILES` with the edits, and without the assertions that would stop a run before its harm. */
function edited(edits: Edits): string[] {
  const codes = [...CODES]
  for (const [text, replacement] of edits) {
    const at = codes.findIndex((code) => text.test(code))
    if (at < 0) throw new Error(`the code of the witness no longer has ${String(text)}`)
    codes[at] = codes[at]!.replace(text, replacement)
  }
  const urls = new Map<string, string>()
  for (const [i, url] of FILES.entries()) {
    const code = codes[i]!.replace(/from '(\.[^']+)'/g, (_, path: string) => {
      const { href } = new URL(path, url)
      return `from '${urls.get(href) ?? href}'`
    })
    urls.set(url, `data:text/javascript;base64,${Buffer.from(code).toString('base64')}`)
  }
  return [...urls.values()]
}

export const decisionWith = (edits: Edits) => import(edited(edits)[0]!) as Promise<typeof Decision>

/** Returns hooks for members whose witness lacks the rule. */
export async function without({ edits, tamper }: Rule): Promise<WorldHooks> {
  const changed = (await import(edited(edits).at(-1)!)) as { Witness: typeof Witness }
  return {
    makeNode(config: RaftConfig, state: RaftState): RawNode {
      const node = new RawNode({ ...config, witness: undefined }, state)
      tamper?.(node)
      return Object.assign(node, {
        witness: config.witness && new changed.Witness(node['raft'], config.witness, state),
      })
    },
  }
}
