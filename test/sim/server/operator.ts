// The operator: follows the runbooks of the manual, and applies the remedy that an error names. It destroys data only
// while the cluster is whole, as the guarantees demand, and otherwise knows nothing of the faults. After each
// remedy the treated member meets one more fault. docs/internals/simulation.md lists the remedies.

import { restoreSnapshot } from '#src/backup/snapshot/index.js'
import type { MemberId } from '#src/base/index.js'
import { silentLogger } from '#src/env/index.js'
import { etcdserverpb, messageOf } from '#src/proto/index.js'
import { REPLACE_BY_HAND } from '#src/server/bootstrap/plan.js'
import { readRecord } from '#src/server/bootstrap/replacement-record.js'
import { ProcessClock } from '../client/clock.js'
import { type Client, KV, MAINTENANCE, type Outcome, type Rpc, rpcsOf } from './client.js'
import { DATA_DIR, type Disks, WAL_DIR } from './disks.js'
import { beginFault, strike } from './faults.js'
import { execute, get, prefix, put, remove } from './kv.js'
import { type Heritage, keyValueOf } from './ledger.js'
import { Machine, textOf } from './machine.js'
import type { Feature } from './scenario.js'
import { revoke } from './workloads.js'
import type { World } from './world.js'

const CLUSTER = rpcsOf(etcdserverpb.ClusterService)
const LEARNER_READS = '--quorate-learner-reads'
/** Exits in a row after which the operator looks at a member. */
const EXITS_MAX = 3
const REFUSED_WRITE = /space exceeded|no memory|limit ".*" exceeded/

interface Backup extends Heritage {
  readonly file: Uint8Array
}

export class Operator {
  /** What it waits for. */
  task = ''
  readonly #world: World
  readonly #client: Client
  #backup: Backup | undefined
  #machinesMade = 0
  #token = 'etcd-cluster'
  /** The member of the last remedy, until it has met one more fault. */
  #treated: Machine | undefined
  /** The last member that was scaled away. */
  #leaving: Machine | undefined

  constructor(world: World) {
    this.#world = world
    this.#client = world.admin
  }

  /** Resolves when a new cluster serves. */
  async bootstrap(): Promise<void> {
    const { machines, scenario, random, timeline } = this.#world
    while (machines.length < scenario.members) this.#newMachine()
    const flags = this.#flags(scenario.state === 'new' ? 'new' : 'auto')
    for (const machine of machines) timeline.after(random.below(2000), () => machine.start(flags))
    await this.#until('all members to serve', () => machines.every(({ hasServed }) => hasServed))
    if (scenario.state === 'join') for (const machine of machines) machine.flags = this.#flags('join')
  }

  /** Follows runbooks while there are faults. Resolves when the cluster is whole after them. */
  async run(): Promise<void> {
    const world = this.#world
    const { random, scenario, timeline } = world
    const runbooks: Partial<Record<Feature, () => Promise<void>>> = {
      replace: () => this.#loseDisk(),
      scale: () => this.#scale(),
      'lost majority': () => this.#loseMajority(),
      restore: () =>
        this.#saveBackup()
          .then(() => this.#dawdle())
          .then(() => this.#restore()),
      'corrupt store': () => this.#corrupt(`${DATA_DIR}/member`, /^store[^/]*\/.*\d/),
      'corrupt log': () => this.#corrupt(scenario.log === 'usual' ? `${DATA_DIR}/member/wal` : WAL_DIR, /\.wal$/),
      'force beside a majority': () => this.#forceLate(),
    }
    const names = [...scenario.features].filter((name) => name in runbooks)
    while (world.hasFaults) {
      await timeline.until(() => !world.hasFaults, random.below(20_000))
      await this.#repairAndTry()
      if (!world.hasFaults || names.length === 0) continue
      const name = random.pick(names)
      world.note('operator', name)
      await runbooks[name]!()
    }
    await this.#until('the end of the faults', () => world.isCalm)
    await this.#repairAndTry()
  }

  /** Advice can leave a cluster that serves, and loses writes at its next fault. */
  async #repairAndTry(): Promise<void> {
    const world = this.#world
    await this.#repair()
    const machine = this.#treated
    if (machine === undefined || !world.machines.includes(machine)) return
    world.count('fault after a remedy')
    const { random, scenario, timeline } = world
    if (this.#voters.length >= 3 && random.chance(25)) await this.#loseDisk(machine)
    else {
      const end = beginFault(world, scenario.faults.length > 0 ? random.pick(scenario.faults) : 'power loss', machine)
      // The other clients may have ended.
      for (let left = 80, endMs = timeline.nowMs + 8000; left > 0 && timeline.nowMs < endMs; left--)
        await execute(world, this.#client, this.#anyVoter, { steps: [put(world, 'k/probe')] }, { patienceMs: 200 })
      await timeline.sleep(random.below(5000))
      end?.()
    }
    await this.#repair()
    this.#treated = undefined
  }

  /** Resolves when every member is listed in its role and serves, and writes succeed. */
  async #repair(): Promise<void> {
    const world = this.#world
    for (let problem = await this.#findProblem(); problem !== undefined; problem = await this.#findProblem()) {
      this.task = problem
      await this.#tend()
      if (REFUSED_WRITE.test(problem)) await this.#freeSpace()
      await world.timeline.sleep(1000)
    }
    // Earlier removals excuse no later one.
    for (const { suffered } of world.machines) suffered.delete('removal')
  }

  async #findProblem(): Promise<string | undefined> {
    const world = this.#world
    const down = world.machines.find(({ isServing }) => !isServing)
    if (down !== undefined) return `${down.name} to serve`
    const members = await this.#members()
    if (typeof members === 'string') return `the member list: ${members}`
    if (members.length !== world.machines.length) return `${world.machines.length} members, not ${members.length}`
    for (const machine of world.machines) {
      const { isLearner } = members.find(({ id }) => id === machine.process?.server.memberId) ?? {}
      if (isLearner !== machine.isReplica) return `${machine.name} to be listed in its role`
      const step = machine.isReplica ? get({ key: 'k/probe' }) : put(world, 'k/probe')
      const outcome = await execute(world, this.#client, machine, { steps: [step] })
      if (typeof outcome === 'string') return `a ${step.type} at ${machine.name}: ${outcome}`
    }
    return undefined
  }

  /** Applies the remedies of members that keep exiting. */
  async #tend(): Promise<void> {
    const world = this.#world
    for (const machine of [...world.machines]) {
      if (machine.refusedSnapshots >= EXITS_MAX) this.#enlargeDisks(machine)
      const cause = machine.exits.at(-1)
      if (cause === undefined || machine.exits.length < EXITS_MAX || machine === this.#leaving) continue
      machine.exits = []
      const before = this.#treated
      this.#treated = machine
      if (/not enough disk space|ENOSPC/.test(cause)) this.#enlargeDisks(machine)
      else if (/two logs/.test(cause)) await this.#emptyWalDir(machine)
      else if (/--quorate-accept-loss=/.test(cause)) machine.start([...machine.flags, cause.split(' ').at(-1)!])
      else if (/^removed|permanently removed/.test(cause)) await this.#replaceByHand(machine)
      else if (cause.includes(REPLACE_BY_HAND)) return this.#treatDamage(machine)
      else this.#treated = before
    }
  }

  /** Follows `REPLACE_BY_HAND`. The supervisor starts the other members. */
  async #treatDamage(machine: Machine): Promise<void> {
    const world = this.#world
    const others = world.machines.filter((each) => each !== machine && each.hasServed)
    if (others.length === 0) return this.#restore()
    // A voter of two has every acknowledged write. A replica may lag.
    const survivor = others.find(({ isReplica }) => !isReplica) ?? others[0]!
    const list = await this.#client.call(survivor, CLUSTER.memberList, new etcdserverpb.MemberListRequest())
    if (typeof list === 'string') return
    const voters = list.members.filter(({ isLearner }) => !isLearner)
    const left = voters.filter(({ peerUrls }) => !peerUrls.includes(machine.peerUrl))
    if (left.length > voters.length / 2) return this.#replaceByHand(machine)
    world.count(survivor.isReplica ? 'runbook: force a replica' : 'runbook: force the other voter')
    await this.#forceFrom(survivor, survivor.isReplica ? undefined : world.ledger.reportedBy())
  }

  async #emptyWalDir(machine: Machine): Promise<void> {
    await machine.stop()
    await machine.disks.log.removeTree(WAL_DIR)
    machine.start()
  }

  #enlargeDisks(machine: Machine): void {
    this.#world.note('operator', `enlarges the disks of ${machine.name}`)
    machine.refusedSnapshots = 0
    for (const disk of machine.disks.all) disk.capacityBytes *= 2
  }

  /** docs/operating/space.md, "Out of space". */
  async #freeSpace(): Promise<void> {
    const world = this.#world
    world.note('operator', 'frees space')
    world.count('runbook: free space')
    this.#treated = this.#anyVoter
    for (let i = 0; i < 6; i++)
      await execute(world, this.#client, this.#anyVoter, { steps: [remove({ key: `k/one/${i}` })] })
    for (const lease of world.bulkLeases) await revoke(world, this.#client, this.#anyVoter, lease)
    // The most keys go last, so that the compaction is at the revision of their tombstones.
    for (const keys of ['k/many/', 'bulk/']) await this.#deleteSome(keys)
    const revision = await this.#recorded(this.#anyVoter)
    if (revision === undefined) return
    world.compacted = Math.max(world.compacted, revision)
    await this.#ask(KV.compact, messageOf(etcdserverpb.CompactionRequest, { revision, physical: true }))
    for (const machine of world.machines)
      await this.#client.call(machine, MAINTENANCE.defragment, new etcdserverpb.DefragmentRequest())
    const list = await this.#ask(MAINTENANCE.alarm, new etcdserverpb.AlarmRequest())
    for (const { memberId, alarm } of typeof list === 'string' ? [] : list.alarms) {
      const action = etcdserverpb.AlarmAction.DEACTIVATE
      await this.#ask(MAINTENANCE.alarm, messageOf(etcdserverpb.AlarmRequest, { action, memberId, alarm }))
    }
  }

  /** Deletes all keys of a prefix, or as many as the refusal names. */
  async #deleteSome(key: string): Promise<void> {
    const [world, to] = [this.#world, this.#anyVoter]
    const outcome = await execute(world, this.#client, to, { steps: [remove(prefix(key))] })
    const advised = typeof outcome === 'string' ? /delete at most (\d+) keys/.exec(outcome) : null
    if (advised === null) return
    const range = { key: Buffer.from(key), rangeEnd: Buffer.from(prefix(key).end!), limit: Number(advised[1]) + 1 }
    const page = await this.#client.call(to, KV.range, messageOf(etcdserverpb.RangeRequest, range))
    const last = typeof page === 'string' ? undefined : page.kvs.at(-1)
    if (last !== undefined)
      await execute(world, this.#client, to, { steps: [remove({ key, end: keyValueOf(last).key })] })
  }

  /** docs/operating/cluster.md, "Replace a member". */
  async #loseDisk(victim?: Machine): Promise<void> {
    const world = this.#world
    if (this.#voters.length < 3) return
    const machine = this.#damaged ?? victim ?? world.random.pick(world.machines)
    this.#treated = machine
    world.count('runbook: replace')
    machine.suffered.add('removal')
    machine.wipe()
    await this.#dawdle()
    // With `auto`, an empty member may bootstrap only together with all others.
    if (world.scenario.state === 'new') await this.#replaceByHand(machine)
    else machine.start(this.#flags(world.scenario.state, machine))
  }

  async #replaceByHand(machine: Machine): Promise<void> {
    this.#world.note('operator', `replaces ${machine.name}`)
    machine.suffered.add('removal')
    machine.wipe()
    await this.#remove(machine)
    await this.#add(machine)
  }

  async #remove(machine: Machine): Promise<void> {
    await this.#until(`the removal of ${machine.name}`, async () => {
      const listed = await this.#listed(machine)
      if (typeof listed === 'object')
        await this.#ask(CLUSTER.memberRemove, messageOf(etcdserverpb.MemberRemoveRequest, { id: listed.id }))
      return listed === undefined
    })
  }

  /** Adds a member with an empty disk, and waits until it has its role. */
  async #add(machine: Machine): Promise<void> {
    const world = this.#world
    if (world.scenario.state !== 'new') return this.#join(machine, this.#flags('join', machine))
    const isLearner = machine.isReplica || world.random.chance(50)
    const request = messageOf(etcdserverpb.MemberAddRequest, { peerUrls: [machine.peerUrl], isLearner })
    let listed: etcdserverpb.Member[] = []
    // A second voter ends the quorum until it runs, so the list comes from the member that added it.
    await this.#until(`the addition of ${machine.name}`, async () => {
      const to = this.#anyVoter
      await this.#client.call(to, CLUSTER.memberAdd, request)
      const list = await this.#client.call(to, CLUSTER.memberList, new etcdserverpb.MemberListRequest())
      listed = typeof list === 'string' ? [] : list.members
      return listed.some(({ peerUrls, name }) => peerUrls.includes(machine.peerUrl) && name === '')
    })
    const isListed = ({ peerUrl }: Machine): boolean => listed.some(({ peerUrls }) => peerUrls.includes(peerUrl))
    this.#join(machine, this.#flags('existing', machine, world.machines.filter(isListed)))
    await this.#until(`${machine.name} to join`, async () => {
      const own = machine.hasServed ? await this.#listed(machine) : undefined
      if (typeof own !== 'object') return false
      if (own.isLearner === machine.isReplica) return true
      await this.#ask(CLUSTER.memberPromote, messageOf(etcdserverpb.MemberPromoteRequest, { id: own.id }))
      return false
    })
  }

  /** Starts a new member. Its first steps are too short for a fault at a random moment. */
  #join(machine: Machine, flags: readonly string[]): void {
    const world = this.#world
    machine.start(flags)
    if (world.hasFaults && world.random.chance(50))
      world.timeline.after(2000, strike(world, machine, world.random.pick([30, 300])))
  }

  async #scale(): Promise<void> {
    const world = this.#world
    const { machines, random } = world
    if (this.#damaged !== undefined && this.#voters.length < 4) return
    if (machines.length === 1 || (machines.length < 5 && random.chance(50))) {
      const machine = this.#newMachine()
      machine.isReplica = machines.length - this.#voters.length < 2 && random.chance(30)
      world.count(machine.isReplica ? 'runbook: add a replica' : 'runbook: add a member')
      return this.#add(machine)
    }
    const machine = this.#damaged ?? random.pick(machines)
    if (this.#voters.length === 1 && !machine.isReplica) return
    world.count('runbook: remove a member')
    machine.suffered.add('removal')
    // `quorate leave` comes with a stop: a member with `auto` or `join` would join again at its next start.
    machine.flags = this.#flags('existing', machine)
    this.#leaving = machine
    await this.#remove(machine)
    machine.wipe()
    machines.splice(machines.indexOf(machine), 1)
  }

  /** docs/operating/lost-majority.md, "With the data of one member". */
  async #loseMajority(): Promise<void> {
    const world = this.#world
    if (this.#voters.length < 2) return
    world.count('runbook: lost majority')
    const survivor = world.random.pick(this.#voters.filter((machine) => machine !== this.#damaged))
    for (const machine of world.machines) if (machine !== survivor) machine.wipe()
    await this.#dawdle()
    await this.#forceFrom(survivor)
  }

  /** `promised`: the revision that must be kept. By default it is the last one that the survivor has reported. */
  async #forceFrom(survivor: Machine, promised?: number): Promise<void> {
    const world = this.#world
    const others = world.machines.filter((machine) => machine !== survivor)
    await Promise.all(world.machines.map((machine) => machine.stop()))
    const { changes, revision } = world.ledger
    const heritage = { changes, keptRevision: Math.min(revision, promised ?? world.ledger.reportedBy(survivor.name)) }
    world.endLedger()
    world.machines.splice(0, Infinity, survivor)
    survivor.isReplica = false
    survivor.flags = survivor.flags.filter((flag) => flag !== LEARNER_READS)
    for (let times = world.random.pick([1, 1, 2]); times > 0; times--) {
      await survivor.stop()
      await this.#force(survivor)
    }
    await this.#resume(heritage)
    for (const machine of others.toSorted((a, b) => Number(a.isReplica) - Number(b.isReplica))) {
      world.machines.push(machine)
      machine.suffered.add('removal')
      // With `auto` or `join` a member sets its data aside by itself.
      if (world.scenario.state === 'new') machine.wipe()
      await this.#add(machine)
      await this.#repair()
    }
    this.#treated = survivor
  }

  async #force(machine: Machine): Promise<void> {
    const usual = machine.flags
    if (this.#world.random.chance(50)) {
      // The order stays in the flags, through all later restarts.
      machine.start([...usual, `--quorate-force-once=${this.#world.nextId()}`])
      return this.#until(`${machine.name} to serve alone`, () => machine.isServing)
    }
    machine.start([...usual, '--force-new-cluster'])
    await this.#until(`${machine.name} to serve alone`, () => machine.isServing)
    // The flag leaves the supervisor's configuration, and the process runs on.
    machine.flags = usual
  }

  /** Follows the runbook for a lost majority on a member that was down, although the others serve. */
  async #forceLate(): Promise<void> {
    const world = this.#world
    if (this.#voters.length < 3 || world.scenario.state === 'new' || this.#damaged !== undefined) return
    const machine = world.random.pick(this.#voters)
    await machine.stop()
    await this.#dawdle()
    // Clients that wrote now would have two histories, as with etcd.
    const heritage = { changes: world.ledger.changes, keptRevision: world.ledger.revision }
    world.endLedger()
    const all = world.machines.splice(0, Infinity, machine)
    const others = all.filter((each) => each !== machine)
    const rebuildOf = async ({ disks }: Machine) => (await readRecord(disks.data, `${DATA_DIR}/member`))?.beganMs
    const before = await Promise.all(others.map(rebuildOf))
    for (const each of all) each.suffered.add('removal')
    await this.#force(machine)
    await world.timeline.sleep(20_000)
    await Promise.all(all.map((each) => each.stop()))
    const after = await Promise.all(others.map(rebuildOf))
    const loyal = others.filter((_, i) => before[i] === after[i])
    world.machines.splice(0, Infinity, ...all)
    // Without a quorum of the old cluster, one of those that left it has every acknowledged write.
    const hasQuorum = loyal.filter(({ isReplica }) => !isReplica).length > this.#voters.length / 2
    for (const each of all) {
      if (!hasQuorum || loyal.includes(each)) each.start()
      else {
        each.wipe()
        each.start(this.#flags('join', each))
      }
    }
    await this.#resume(heritage)
    this.#treated = machine
  }

  async #saveBackup(): Promise<void> {
    await this.#until('a snapshot', async () => {
      const from = this.#anyVoter
      const blobs: Uint8Array[] = []
      const keptRevision = await this.#recorded(from)
      const end = await this.#client.stream(
        from,
        MAINTENANCE.snapshot,
        new etcdserverpb.SnapshotRequest(),
        { patienceMs: 60_000 },
        ({ blob }) => blobs.push(blob) > 0,
      )
      if (keptRevision === undefined || end !== '' || (await this.#recorded(from)) === undefined) return false
      this.#backup = { file: Buffer.concat(blobs), keptRevision, changes: [...this.#world.ledger.changes] }
      return true
    })
  }

  /** docs/operating/snapshots.md, "Restore a cluster". */
  async #restore(): Promise<void> {
    const world = this.#world
    const { machines, scenario } = world
    const backup = this.#backup!
    world.note('operator', 'restores the cluster')
    world.count('runbook: restore')
    this.#token = `restored-${world.nextId()}`
    world.endLedger()
    const oldDisks = new Map(machines.map((machine) => [machine, machine.disks]))
    for (const machine of machines) machine.wipe()
    machines.splice(0, Infinity, ...this.#voters)
    for (const machine of machines) {
      const isPlain = !scenario.flags.join().includes('encryption')
      const forgetsLog = scenario.log !== 'usual' && isPlain && world.random.chance(40)
      // A power loss or a full disk may interrupt it.
      while (!(await this.#restoreMember(machine, backup.file, forgetsLog ? oldDisks.get(machine) : undefined))) {
        machine.wipe()
        await world.timeline.sleep(500)
      }
      machine.hasServed = true
    }
    for (const machine of machines) machine.start(this.#flags(scenario.state))
    await this.#resume(backup)
    this.#treated = this.#anyVoter
  }

  /** `forgotten`: disks whose log stays in `--wal-dir`. Returns false if a fault has interrupted the restore. */
  async #restoreMember(machine: Machine, file: Uint8Array, forgotten: Disks | undefined): Promise<boolean> {
    const { machines, scenario, timeline } = this.#world
    const { name, disks } = machine
    const clock = new ProcessClock(timeline)
    for (const disk of disks.all) disk.capacityBytes += 4 * file.length
    await disks.put('/snapshot.db', file)
    if (forgotten !== undefined) {
      await disks.takeLog(forgotten)
      machine.suffered.add('old log')
    }
    const { powerLosses } = machine
    try {
      await restoreSnapshot({
        fs: disks.mount(clock).fs,
        clock,
        logger: silentLogger,
        name,
        token: this.#token,
        bumpRevision: 0,
        path: '/snapshot.db',
        skipHashCheck: false,
        dataDir: DATA_DIR,
        segmentBytes: 256 * 1024,
        walDir: scenario.log === 'usual' || forgotten !== undefined ? undefined : WAL_DIR,
        initial: machines.map(({ name, peerUrl }) => ({ name, peerUrls: [peerUrl] })),
      })
    } catch (error) {
      if (machine.powerLosses === powerLosses && !/ENOSPC/.test(textOf(error))) throw error
      return false
    }
    return machine.powerLosses === powerLosses
  }

  /** Lets clients return after a runbook that may have lost writes. */
  async #resume(heritage: Heritage): Promise<void> {
    this.#client.forgetToken()
    let revision = 0
    await this.#until('the recovered cluster to serve', async () => {
      const read = await this.#ask(KV.range, messageOf(etcdserverpb.RangeRequest, { key: Uint8Array.of(1) }))
      revision = typeof read === 'string' ? 0 : read.header!.revision
      return revision > 0
    })
    this.#world.beginLedger(heritage, revision)
  }

  /** Flips a bit, or zeroes a sector of a log, in a file below `directory`, in data that later writes have followed. */
  async #corrupt(directory: string, names: RegExp): Promise<void> {
    const world = this.#world
    const { random } = world
    await this.#saveBackup()
    // The backup has committed the store. These writes are in the log alone.
    for (let left = random.pick([0, 25]); left > 0; left--) await this.#repair()
    const machine = this.#damaged ?? random.pick(world.machines)
    const disk = machine.disks.of(directory)
    const paths: string[] = []
    for await (const { path } of disk.directories.files(directory))
      if (names.test(path)) paths.push(`${directory}/${path}`)
    const path = random.chance(70) ? paths.sort().at(-1) : paths[random.below(paths.length + 1)]
    const end = path === undefined ? 0 : disk.content(path).findLastIndex((byte) => byte !== 0)
    await this.#repair()
    await this.#repair()
    if (path === undefined || end <= 0 || machine.disks.of(directory) !== disk || !(await disk.exists(path))) return
    const position = end - random.below(Math.min(end, random.pick([5000, end])))
    const content = disk.content(path)
    if (position >= content.length) return
    const sector = position - (position % 512)
    const zeroes = path.endsWith('.wal') && sector + 512 <= end && random.chance(30)
    world.note(
      'fault',
      `${zeroes ? 'a sector is zeroed' : 'a bit flips'} at byte ${position} of ${path} on ${machine.name}`,
    )
    machine.suffered.add('corruption').add('removal')
    if (zeroes) content.fill(0, sector, sector + 512)
    else content[position]! ^= 1 << random.below(8)
    machine.kill()
    await this.#until(`${machine.name} to read all its data`, async () => {
      const hash = await this.#client.call(machine, MAINTENANCE.hashKv, new etcdserverpb.HashKVRequest())
      return typeof hash !== 'string'
    })
  }

  /** Returns the revision of a member once the recorder has seen it; undefined if either fails. */
  async #recorded(machine: Machine): Promise<number | undefined> {
    const world = this.#world
    const read = await execute(world, this.#client, machine, { steps: [get({ key: 'k/probe' })] })
    if (typeof read === 'string') return undefined
    return (await world.timeline.until(() => world.ledger.revision >= read.revision, 20_000))
      ? read.revision
      : undefined
  }

  async #until(task: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
    for (this.task = task; !(await isDone()); this.task = task) {
      await this.#tend()
      await this.#world.timeline.sleep(500)
    }
  }

  #dawdle(): Promise<void> {
    const { random, timeline } = this.#world
    return timeline.sleep(random.below(random.pick([500, 15_000])))
  }

  #newMachine(): Machine {
    const machine = new Machine(this.#world, ++this.#machinesMade)
    this.#world.machines.push(machine)
    return machine
  }

  #flags(state: string, own?: Machine, listed = state === 'existing' ? this.#world.machines : this.#voters): string[] {
    return [
      `--initial-cluster=${listed.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join()}`,
      `--initial-cluster-state=${state}`,
      `--initial-cluster-token=${this.#token}`,
      ...(own?.isReplica === true ? [LEARNER_READS] : []),
    ]
  }

  /** The member that may have corrupt data, which it notices only when it reads them. No other one may lose data. */
  get #damaged(): Machine | undefined {
    return this.#world.machines.find(({ suffered }) => suffered.has('corruption'))
  }

  get #voters(): Machine[] {
    return this.#world.machines.filter(({ isReplica }) => !isReplica)
  }

  get #anyVoter(): Machine {
    return this.#world.random.pick(this.#voters)
  }

  #ask<Req, Res>(rpc: Rpc<Req, Res>, request: Req): Promise<Outcome<Res>> {
    return this.#client.call(this.#anyVoter, rpc, request)
  }

  async #members(): Promise<Outcome<{ id: MemberId; peerUrls: string[]; isLearner: boolean }[]>> {
    const list = await this.#ask(CLUSTER.memberList, messageOf(etcdserverpb.MemberListRequest, { linearizable: true }))
    return typeof list === 'string' ? list : list.members
  }

  async #listed(machine: Machine): Promise<Outcome<{ id: MemberId; isLearner: boolean } | undefined>> {
    const members = await this.#members()
    return typeof members === 'string' ? members : members.find(({ peerUrls }) => peerUrls.includes(machine.peerUrl))
  }
}
