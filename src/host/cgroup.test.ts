import t from 'tap'
import { cgroupLimit, cgroupLimitReader } from './cgroup.ts'

const v2 = (root = '/'): string =>
  `30 25 0:26 ${root} /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate`
const v1 = (root = '/'): string =>
  `37 36 0:33 ${root} /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n40 36 0:36 ${root} /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory`
const V1_NONE = '9223372036854771712\n'

const limitOf = (
  mounts: string,
  groups: string,
  files: Record<string, string>,
  of: 'memory' | 'cpu' = 'memory',
): number =>
  cgroupLimit((path) => {
    if (path === '/proc/self/mountinfo') return mounts
    return path === '/proc/self/cgroup' ? groups : (files[path.replace('/sys/fs/cgroup/', '')] ?? '')
  }, of)

void t.test('the lowest limit of a cgroup and its ancestors counts', async (t) => {
  t.equal(limitOf(v2(), '0::/\n', { 'memory.max': '500\n' }), 500, 'version 2, in a container')
  const nested = { 'a/memory.max': '400\n', 'a/b/memory.max': 'max\n', 'other/memory.max': '1\n' }
  t.equal(limitOf(v2(), '0::/a/b\n', nested), 400, 'version 2, nested')
  t.equal(limitOf(v2(), '0::/a/b\n', { ...nested, 'a/b/memory.high': '300\n' }), 300, 'throttled earlier')
  const groups = '5:cpu:/x\n4:memory:/a/b\n0::/\n'
  const files = { 'memory/a/memory.limit_in_bytes': '600\n', 'memory/a/b/memory.limit_in_bytes': V1_NONE }
  t.equal(limitOf(`${v1()}\n${v2()}`, groups, files), 600, 'version 1, beside version 2')
  t.equal(limitOf(v1('/a/b'), groups, { ...files, 'memory/memory.limit_in_bytes': '700\n' }), 700, 'in a container')
})

void t.test('a CPU limit is its quota for each period', async (t) => {
  t.equal(limitOf(v2(), '0::/a\n', { 'cpu.max': '25000 100000\n', 'a/cpu.max': 'max 100000\n' }, 'cpu'), 0.25)
  const files = { 'cpu/cpu.cfs_quota_us': '-1\n', 'cpu/cpu.cfs_period_us': '100000\n' }
  t.equal(limitOf(v1(), '5:cpu,cpuacct:/a\n', files, 'cpu'), Infinity)
  const nested = { ...files, 'cpu/a/cpu.cfs_quota_us': '75000\n', 'cpu/a/cpu.cfs_period_us': '50000\n' }
  t.equal(limitOf(v1(), '5:cpu,cpuacct:/a\n', nested, 'cpu'), 1.5)
})

void t.test('without a limit or without cgroups there is none', async (t) => {
  t.equal(limitOf(v1(), '4:memory:/\n', { 'memory/memory.limit_in_bytes': V1_NONE }), Infinity)
  t.equal(limitOf(v2(), '0::/\n', { 'memory.max': 'max\n' }), Infinity)
  t.equal(limitOf('', '', {}), Infinity)
})

void t.test('follows a limit that changes, and keeps it while no file can be opened', async (t) => {
  const files: Record<string, string> = { '/proc/self/mountinfo': v2(), '/proc/self/cgroup': '0::/\n' }
  const limit = cgroupLimitReader((path) => files[path] ?? '', 'memory')
  const after = (text: string): number => ((files['/sys/fs/cgroup/memory.max'] = text), limit())
  t.same(['500', '200', '', 'max'].map(after), [500, 200, 200, Infinity])
})
