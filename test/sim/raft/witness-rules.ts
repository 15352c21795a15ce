// Takes one rule of the witness out of the compiled code, so that the simulator can show that it is needed.

import { readFileSync } from 'node:fs'
import { RawNode } from '#src/core/raft/index.js'
import type { RaftConfig, RaftState } from '#src/core/raft/index.js'
import type { Raft } from '#src/core/raft/raft.js'
import type { Witness } from '#src/core/raft/witness.js'
import type { SimOptions } from './options.js'
import type { WorldHooks } from './world.js'

export interface Rule {
  /** Pairs of a text of the code and its replacement. */
  readonly edits: readonly (readonly [RegExp, string])[]
  /** Changes the node, for a part of the rule that lies outside the witness's file. */
  readonly tamper?: (raft: Raft) => void
  /** Options that make the failure likelier. */
  readonly options?: Partial<SimOptions>
}

const never = (condition: RegExp): Rule['edits'][number] => [condition, '(false)']

export const RULES: Readonly<Record<string, Rule>> = {
  holder: { edits: [never(/\(record\.holder !== 'free' && record\.holder !== raft\.id\)/)] },
  ticket: { edits: [never(/\(this\.#ticket\?\.partner !== this\.#partner \|\| this\.#ticket\.id !== record\.id\)/)] },
  settled: { edits: [[/this\.#changedAt <= log\.applied && log\.pendingSnapshot === undefined/, 'true']] },
  erase: { edits: [never(/\(endsPair\(decodeConfChange\(type, data\), this\.#raft\.id, ticket\.partner\)\)/)] },
  'fresh-entry': { edits: [[/raft\.appendFirstOfTerm\(\);/, '']] },
  'current-offer': { edits: [[/offer\.index >= this\.#changedAt/, 'true']] },
  offer: { edits: [never(/\(!this\.#hasPartnerTicket\)/)] },
  'caught-up': { edits: [[/Math\.min\(log\.stable, peers\.get\(this\.#partner\)\.match\) >= log\.committed/, 'true']] },
  'later-term': { edits: [never(/\(record\.term > term\)/)] },
  'stop-first': {
    edits: [
      [/if \(isAlone\)\s+return false;/, ''],
      [/if \(pending\.purpose === 'release'\)/, "if (pending.purpose === 'release' && !(raft.isAlone = false))"],
    ],
  },
  'own-vote': { edits: [[/ && raft\.votes\.has\(raft\.id\)/, '']] },
  'one-term': {
    edits: [[/record\.term !== raft\.term \|\| /, '']],
    tamper(raft) {
      let wasAlone = false
      const [becomeFollower, becomeLeader] = [raft.becomeFollower.bind(raft), raft.becomeLeader.bind(raft)]
      raft.becomeFollower = (...to) => {
        if (raft.role === 'leader') wasAlone = raft.isAlone
        becomeFollower(...to)
      }
      raft.becomeLeader = () => {
        becomeLeader()
        raft.isAlone = wasAlone
      }
    },
  },
  'one-request': {
    edits: [
      never(/\(pending\?\.request !== request\)/),
      [/const pending = this\.#pending;(?=\s+\/\/ Rule)/, 'const pending = request.pending;'],
      [/this\.#unsent = request;/, '$& request.pending = this.#pending;'],
    ],
  },
  nonce: { edits: [[/const nonce = drawRecordNumber\(raft\.config\.random\)/, 'const nonce = 1']] },
}

/** Returns hooks for members whose witness lacks the rule. */
export async function without({ edits, tamper }: Rule): Promise<WorldHooks> {
  const url = import.meta.resolve('#src/core/raft/witness.js')
  let code = readFileSync(new URL(url), 'utf8')
  for (const [text, replacement] of edits) {
    if (!text.test(code)) throw new Error(`the code of the witness no longer has ${String(text)}`)
    code = code.replace(text, replacement)
  }
  code = code.replace(/from '(\.[^']+)'/g, (_, path: string) => `from '${new URL(path, url).href}'`)
  const changed = (await import(`data:text/javascript,${encodeURIComponent(code)}`)) as { Witness: typeof Witness }
  return {
    makeNode(config: RaftConfig, state: RaftState): RawNode {
      const node = new RawNode({ ...config, witness: undefined }, state)
      tamper?.(node['raft'])
      return Object.assign(node, {
        witness: config.witness && new changed.Witness(node['raft'], config.witness, state),
      })
    },
  }
}
