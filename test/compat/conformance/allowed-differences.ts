// All cases in which our output may differ from etcd 3.7.5, with the reason. Each entry converts the reference's
// output to ours; those in use are printed at the end of the run. No other difference is allowed.
import type { Observation } from './observation.ts'

export interface AllowedDifference {
  readonly what: string
  readonly why: string
  /** The commands (without the word etcdctl) with the difference. */
  readonly commands: RegExp
  readonly ours: (reference: Observation) => Observation
}

const inStdout =
  (change: (text: string) => string) =>
  (reference: Observation): Observation => ({ ...reference, stdout: change(reference.stdout) })

/** Expects a different error for a call without etcdctl. A recorded error has the exit code 0. */
const failsInstead =
  (theirs: string, text: string, code: number) =>
  (reference: Observation): Observation =>
    reference.stdout === theirs ? { ...reference, stdout: text, code: reference.code === 0 ? 0 : code } : reference

export const deliberateDifferences: readonly AllowedDifference[] = [
  {
    what: 'endpoint status shows version 3.7.3, not 3.7.5',
    why: 'we report the version whose end-to-end tests pass',
    commands: /^endpoint status/,
    ours: inStdout((text) => text.replaceAll('3.7.5', '3.7.3')),
  },
  {
    what: 'keys-only reads show the lease',
    why: 'etcd returns 0 unless it sorts by value, so the key would seem to have no lease',
    commands: /^get leased\/ --prefix --keys-only/,
    ours: inStdout((text) =>
      text.replace(/("version":\d+)\}/g, '$1,"lease":<LEASE>}').replaceAll('"Lease" : 0', '"Lease" : <LEASE>'),
    ),
  },
  {
    what: 'narrowing a permission removes the wider one',
    why: 'etcd keeps both when another range of the role has the same start key',
    commands: /^role get narrowed$/,
    ours: inStdout((text) =>
      text.replace('\t[k, l) (prefix k)\n', '').replace(/(?<=KV Write:\n)\t\[k, l\) \(prefix k\)\n/, ''),
    ),
  },
  {
    what: 'a learner lists the members',
    why: '`quorate leave` needs the list to end the membership of a learner',
    commands: /^Cluster\/MemberList /,
    ours: failsInstead('FAILED_PRECONDITION: etcdserver: rpc not supported for learner', 'answered', 0),
  },
  {
    what: 'a change of the members without a leader ends after the request timeout',
    why: 'etcd answers never: only the client gives up',
    commands: /^Cluster\/Member(Remove|Update) /,
    ours: failsInstead('DEADLINE_EXCEEDED: no answer in time', 'DEADLINE_EXCEEDED: context deadline exceeded', 4),
  },
]

/** For the scenarios of test/integration/cluster/, whose reference is etcd 3.5. */
export const allowedDifferences: readonly AllowedDifference[] = [
  {
    what: 'endpoint status shows version 3.7.3',
    why: 'we answer as etcd 3.7, the reference at hand is 3.5.30',
    commands: /^endpoint status/,
    ours: inStdout((text) => text.replaceAll('3.5.30', '3.7.3')),
  },
  {
    what: 'an alarm in endpoint status has no blank at its end',
    why: 'that is how older protobuf libraries printed it; 3.7 prints it without',
    commands: /^endpoint status/,
    ours: inStdout((text) => text.replace(/(alarm:[A-Z]+) /g, '$1')),
  },
  {
    what: 'a learner refuses calls as FAILED_PRECONDITION',
    why: '3.6 changed the code from UNAVAILABLE, with which clients try again',
    commands: /^\w+\/\w+ /,
    ours: failsInstead(
      'UNAVAILABLE: etcdserver: rpc not supported for learner',
      'FAILED_PRECONDITION: etcdserver: rpc not supported for learner',
      9,
    ),
  },
  ...deliberateDifferences,
]

/** Returns the expected output for a reference output, and the allowed differences that were applied. */
export const translate = (
  title: string,
  expected: Observation,
  allowed = allowedDifferences,
): { readonly expected: Observation; readonly used: readonly AllowedDifference[] } => {
  const meant = allowed.filter(({ commands }) => commands.test(title))
  return {
    expected: meant.reduce((observation, { ours }) => ours(observation), expected),
    used: meant.filter(({ ours }) => !same(ours(expected), expected)),
  }
}

const same = (a: Observation, b: Observation): boolean =>
  a.stdout === b.stdout && a.stderr === b.stderr && a.code === b.code
