// lock and elect: etcdctl implements them with its own transactions, leases and watches. The server's services for them
// are compared in test/compat/conformance/coordination.test.ts.
import type { Topic } from '../step.ts'

export const coordinationTopics: readonly Topic[] = [
  {
    name: 'lock and elect',
    sharesServers: true,
    clients: ['3.7', '3.4'],
    steps: [
      'lock mutex echo locked',
      "lock mutex sh -c 'exit 7'",
      { session: 'lock mutex --ttl=30', until: /mutex\/\w+\n\n/, save: { LOCK: /mutex\/(\w+)/ } },
      'get mutex --prefix --keys-only',
      'lock',
      { session: 'elect race winner', until: /race\/\w+\nwinner\n/, save: { CANDIDATE: /race\/(\w+)/ } },
      'elect',
      'elect race',
      'put race/manual announced',
      { session: 'elect --listen race', until: /race\/manual\nannounced\n/ },
      'del race --prefix',
      { session: 'elect race first', until: /first\n/, meanwhile: [], save: { FIRST: /race\/(\w+)/ } },
    ],
  },
  {
    name: 'mirror and check without work',
    sharesServers: true,
    clients: ['3.7', '3.4'],
    steps: ['make-mirror', 'check perf --load=none', 'check datascale --load=none', 'check'],
  },
]
