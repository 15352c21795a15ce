// Programs for quorate's client, as lists of steps.
//
// A program has no race that a watch with a stream to itself could lose: history is compacted only while every watch
// is current on the server, and connections break only when every watch knows a revision that still exists.
import { type SeededRandom, seededRandom } from '#support/base.ts'

export const PREFIXES = ['a/', 'b/', 'c/'] as const

type Prefix = (typeof PREFIXES)[number]
/** `own` is the client under test, `other` is a client of another process. */
export type Writer = 'own' | 'other'

export type Step =
  | {
      readonly do: 'watch'
      readonly name: string
      readonly prefix: Prefix
      /** `unawaited` has no `from` and does not await `ready`: it must report from the next own write on. */
      readonly start: 'unawaited' | 'ready' | 'next' | 'history' | 'future'
      readonly only?: 'put' | 'delete' | undefined
      readonly isSlow?: boolean
    }
  | { readonly do: 'follow'; readonly name: string; readonly prefix: Prefix }
  /** Checks and closes all watches and maps. */
  | { readonly do: 'close' }
  /** Sends `count` writes without awaiting each. Nobody watches `elsewhere/`. */
  | { readonly do: 'write'; readonly by: Writer; readonly prefix: Prefix | 'elsewhere/'; readonly count: number }
  | { readonly do: 'burst'; readonly prefix: Prefix; readonly valueBytes: number }
  /** Puts a key with a lease, and revokes that. */
  | { readonly do: 'lease'; readonly prefix: Prefix }
  /** Takes a lock that it keeps, with a second claim behind it if `hasWaiter`. */
  | { readonly do: 'lock'; readonly name: string; readonly hasWaiter: boolean }
  /** The readers of these watches stop, until `resume`. */
  | { readonly do: 'pause'; readonly names: readonly string[] }
  | { readonly do: 'resume' }
  /** Changes every prefix, and waits until all readers that are not paused have seen it. */
  | { readonly do: 'settle' }
  /** Waits, without a write, until all watches know the current revision and no map is stale. */
  | { readonly do: 'idle' }
  | { readonly do: 'compact'; readonly by: Writer }
  /** `cut` closes the connections, `restart` kills the server and starts it again. */
  | { readonly do: 'cut' | 'restart' }

const EPISODES = 14

export const randomProgram = (seed: number): Step[] => {
  const random = seededRandom(seed)
  const watches = new Map<string, Prefix>()
  let names = 0
  const writer = (): Writer => random.pick(['own', 'other'])
  const write = (by = writer(), prefix: Prefix = random.pick(PREFIXES)): Step => {
    return { do: 'write', by, prefix, count: random.pick([1, 1, 5, 30]) }
  }
  const lock = (): Step => ({ do: 'lock', name: `lock ${++names}`, hasWaiter: random.chance(50) })
  const outage = (): Step => ({ do: random.pick(['cut', 'restart']) })
  const open = (): Step[] => {
    const prefix = random.pick(PREFIXES)
    const steps = Array.from({ length: random.pick([1, 2, 3, 6]) }, () => watchOf(random, `watch ${++names}`, prefix))
    for (const { name } of steps) watches.set(name, prefix)
    return [...steps, write('own', prefix)]
  }
  const stall = (): Step[] => {
    const opening = open()
    const [name, prefix] = random.pick([...watches])
    const paused = [...watches.keys()].filter((each) => each === name || random.chance(20))
    const burst: Step = { do: 'burst', prefix, valueBytes: random.pick([10_000, 50_000]) }
    const compaction: Step[] = random.chance(75) ? [SETTLE, { do: 'compact', by: writer() }] : []
    return [...opening, SETTLE, { do: 'pause', names: paused }, burst, ...compaction, { do: 'resume' }, SETTLE]
  }
  const quiet = (): Step[] => [
    SETTLE,
    { do: 'write', by: writer(), prefix: 'elsewhere/', count: 3 },
    ...(random.chance(75) ? [lock()] : []),
    ...shuffled<Step>(random, [{ do: 'idle' }, { do: 'compact', by: writer() }]),
    outage(),
    SETTLE,
  ]
  const common = (): Step[] =>
    random.weighted<() => Step[]>([
      [5, open],
      [4, () => [write()]],
      [2, () => [{ do: 'follow', name: `map ${++names}`, prefix: random.pick(PREFIXES) }]],
      [2, () => [lock()]],
      [2, () => [{ do: 'lease', prefix: random.pick(PREFIXES) }]],
      [1, () => [SETTLE, { do: 'compact', by: writer() }]],
      [1, () => [SETTLE, write(), outage(), ...open(), SETTLE]],
      [1, () => (watches.clear(), [{ do: 'close' }, ...open()])],
    ])()
  // The two slow episodes come once each.
  const episodes = shuffled(random, [stall, quiet, ...Array<() => Step[]>(EPISODES).fill(common)])
  return [open, ...episodes].flatMap((episode) => episode())
}

const SETTLE: Step = { do: 'settle' }

const watchOf = (random: SeededRandom, name: string, prefix: Prefix): Step & { do: 'watch' } => ({
  do: 'watch',
  name,
  prefix,
  start: random.pick(['unawaited', 'unawaited', 'unawaited', 'ready', 'next', 'history', 'future']),
  only: random.pick([undefined, undefined, undefined, 'put', 'delete']),
  isSlow: random.chance(20),
})

const shuffled = <T>(random: SeededRandom, items: readonly T[]): T[] =>
  items
    .map((item) => ({ item, rank: random.uint32() }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ item }) => item)

/** Three ways in which watches that share a stream could disturb each other. */
export const SHARED_STREAM_PROGRAM: readonly Step[] = [
  // Each round is a race between the creation of the watches and the write.
  ...Array.from({ length: 10 }, (_, round): Step[] => [
    ...[1, 2, 3].map((i): Step => ({ do: 'watch', name: `opened ${round}.${i}`, prefix: 'a/', start: 'unawaited' })),
    { do: 'write', by: 'own', prefix: 'a/', count: 1 },
    { do: 'close' },
  ]).flat(),

  { do: 'watch', name: 'busy', prefix: 'a/', start: 'ready' },
  { do: 'watch', name: 'beside the busy one', prefix: 'a/', start: 'ready' },
  { do: 'pause', names: ['busy'] },
  { do: 'burst', prefix: 'a/', valueBytes: 10_000 },
  SETTLE,
  { do: 'compact', by: 'other' },
  { do: 'resume' },
  { do: 'close' },

  { do: 'watch', name: 'quiet', prefix: 'a/', start: 'ready' },
  { do: 'write', by: 'other', prefix: 'elsewhere/', count: 3 },
  { do: 'compact', by: 'other' },
  { do: 'follow', name: 'quiet map', prefix: 'b/' },
  { do: 'lock', name: 'lock', hasWaiter: false },
  { do: 'idle' },
  { do: 'restart' },
  { do: 'idle' },
]
