// CPU time of the proxy, locks, JSON, resuming watchers and small reads, with etcd 3.7 and this build running at once.
//
//   npm run bench -- side-by-side [--rounds 1] [--only REGEXP] [--scale 1] [--contender etcd,quorate] [--record FILE]
//
// Each row starts a fresh member of each contender, and gives all the same work at the same time, so that a noisy machine
// slows them alike. It does so twice: the first time includes the compiling of our code. Ratios are to the first
// contender. In the rows of the proxy, each contender's `grpc-proxy` stands before its member, and only the proxy counts.
//
// A contender is etcd, quorate for this build, or the path of an executable. --scale multiplies the amount of work.
import { existsSync } from 'node:fs'
import { Workbench } from '../test/support/workbench.ts'
import { BenchServer } from './support/bench-server.mjs'
import { sized } from './support/brief.mjs'
import { needPositive, needTools, readOptions, refuse } from './support/options.mjs'
import { RawClient } from './support/raw-client.mjs'
import { column, compare, median, textOf } from './support/rounds.mjs'
import { ROWS } from './support/side-by-side-rows.mjs'

const options = readOptions({
  rounds: 1,
  only: '',
  scale: sized(1, 0.002),
  contender: sized('etcd,quorate', 'quorate'),
})
const contenders = options.contender.split(',')
const isNamed = (contender) => contender === 'etcd' || contender === 'quorate'
if (!contenders.every((name) => isNamed(name) || existsSync(name))) refuse('--contender takes etcd, quorate or a path')
needPositive(options, 'scale')
needTools(contenders.includes('etcd') && 'etcd 3.7')
const setups = ROWS.flatMap((sizes) => sized(sizes, sizes.slice(0, 1))).filter(({ title }) => title.match(options.only))
if (setups.length === 0) refuse('--only matches no row')

const columns = {
  'first, CPU ms': column('first'),
  'first, ratio': ({ sides }) => ratiosOf(sides, 'first'),
  'again, CPU ms': column('again'),
  'again, ratio': ({ sides }) => ratiosOf(sides, 'again'),
}
await compare({ ...options, contenders, setups, measure, columns, together: true })

async function measure({ proxy, count, prepare }) {
  const workbench = new Workbench()
  const own = (resource) => workbench.own(resource)
  const servers = contenders.map((name) =>
    own(new BenchServer(name === 'etcd' ? 'etcd' : 'quorate', { proxy, executable: isNamed(name) ? undefined : name })),
  )
  const start = async (server) => {
    await server.start()
    const work = await prepare({ port: server.port, client: own(await RawClient.open(server.port)), own })
    return async () => {
      const before = server.threadSeconds()
      await work(Math.ceil(count * options.scale))
      return Math.round(1000 * (server.threadSeconds() - before))
    }
  }
  try {
    const runs = await Promise.all(servers.map(start))
    const first = await Promise.all(runs.map((run) => run()))
    const again = await Promise.all(runs.map((run) => run()))
    // A contender that runs with --cpu-prof writes its profile at a clean exit.
    await Promise.all(servers.map((server) => server.stop()))
    return servers.map((_, i) => ({ first: first[i], again: again[i] }))
  } finally {
    await workbench.close()
  }
}

/** Returns the median of each further contender's ratios. Only figures of the same round are comparable. */
function ratiosOf([base, ...others], name) {
  const ratioOf = (side) => median(side.map((figures, round) => figures[name] / base[round]?.[name]))
  return others.map((side) => textOf(ratioOf(side))).join(' / ') || '-'
}
