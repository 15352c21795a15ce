// A class with shared state that the edge calls must mark its exceptions as fatal (src/env/edge.ts). Otherwise a bug in
// it would end only one call, and the process would go on with state that is half changed.
//
// Runs: computing
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'

const root = join(import.meta.dirname, '../../src')

/** The proxy has no interface between its edge and its state. These classes hold its cache, watches and renewals. */
const OF_THE_PROXY = ['KeepAliveLane', 'LeasedKeyCache', 'RangeCache', 'WatchCoalescer', 'WatchLane']

const matchesIn = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map((match) => match[1]!)

const classesIn = (directory: string) =>
  readdirSync(join(root, directory), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts') && !name.endsWith('.test.ts'))
    .flatMap((name) => matchesIn(readFileSync(join(root, directory, name), 'utf8'), /^(?:export )?class (.*?)^\}/gms))
    .map((text) => ({
      name: /^\w+/.exec(text)![0],
      implemented: /^[^{]*\bimplements ([^{]*)/.exec(text)?.[1]!.match(/\w+/g) ?? ([] as string[]),
      isMarked: /^ {2}static \{[^}]*^ {4}markExceptionsFatal\(this\)$/m.test(text),
    }))

t.test('each class that the edge reaches through `MemberApi` marks its exceptions', async (t) => {
  const api = readFileSync(join(root, 'member/api.ts'), 'utf8').replace(/\/\*.*?\*\//gs, '')
  const bodyOf = (name: string): string =>
    new RegExp(`^export interface ${name} \\{(.*?)^\\}`, 'ms').exec(api)?.[1] ?? ''
  // The types of properties and results, and theirs in turn. Those of parameters are implemented by the edge itself.
  const reached = new Set(['MemberApi'])
  for (const name of reached) for (const type of matchesIn(bodyOf(name), /: (\w+)$/gm)) reached.add(type)
  // The class behind this one needs no mark: all its methods are asynchronous, and so reject instead of throwing.
  t.notMatch(bodyOf('DowngradeApi'), /\): (?!Promise<)/)
  reached.delete('DowngradeApi')
  const classes = classesIn('member')
  for (const type of [...reached].filter((name) => bodyOf(name).includes('('))) {
    const behind = classes.filter(({ implemented }) => implemented.includes(type))
    t.ok(behind.length > 0, `the class behind ${type} is found`)
    for (const { name, isMarked } of behind) t.ok(isMarked, name)
  }
  t.ok(reached.has('WatchRequests'))
})

t.test('the classes with the shared state of the proxy mark their exceptions', async (t) => {
  const marked = classesIn('tools/grpc-proxy').flatMap(({ name, isMarked }) => (isMarked ? name : []))
  t.strictSame(marked.sort(), OF_THE_PROXY)
})
