// Finds the external programs that tests need. The scripts named below install etcd's programs into
// .reference/VERSION/, and each other tool into .reference/NAME/.
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

export const referenceRoot = join(dirname(fileURLToPath(import.meta.url)), '..', '.reference')

/** etcd's programs, which tests need in specific versions, and the argument that prints the version. */
const ETCD_PROGRAMS = { etcd: '--version', etcdctl: 'version', etcdutl: 'version' }
const DEFAULT_VERSION = '3.7'

/** Installation script of each other tool. */
const SCRIPTS = {
  actionlint: 'scripts/install/actionlint.sh',
  bun: 'scripts/install/runtimes.sh',
  'ceph-programs': 'scripts/install/operator-tools.sh',
  deno: 'scripts/install/runtimes.sh',
  'docker-buildx': 'scripts/install/operator-tools.sh',
  'docker-registry': 'scripts/install/operator-tools.sh',
  h2spec: 'scripts/install/h2spec.sh',
  haproxy: 'scripts/install/operator-tools.sh',
  helm: 'scripts/install/kubernetes.sh',
  'kube-apiserver': 'scripts/install/kubernetes.sh',
  'kube-controller-manager': 'scripts/install/kubernetes.sh',
  kubectl: 'scripts/install/kubernetes.sh',
  pm2: 'scripts/install/pm2.sh',
  pnpm: 'scripts/install/runtimes.sh',
  yarn: 'scripts/install/runtimes.sh',
  prometheus: 'scripts/install/operator-tools.sh',
  promtool: 'scripts/install/operator-tools.sh',
  pwsh: 'scripts/install/powershell.sh',
  moto_server: 'scripts/install/moto.sh',
  minio: 'scripts/install/kubernetes.sh',
  rclone: 'scripts/install/kubernetes.sh',
  weed: 'scripts/install/kubernetes.sh',
  'weed-4.09': 'scripts/install/kubernetes.sh',
}

/** Debian packages whose name differs from the program's. */
const PACKAGES = {
  cc: 'gcc',
  certutil: 'libnss3-tools',
  flock: 'util-linux',
  h2load: 'nghttp2-client',
  initdb: 'postgresql',
  ip: 'iproute2',
  java: 'default-jdk-headless',
  'llvm-mc': 'llvm',
  'llvm-objcopy': 'llvm',
  nft: 'nftables',
  nghttp: 'nghttp2-client',
  pgrep: 'procps',
  readelf: 'binutils',
  script: 'bsdutils',
  setpriv: 'util-linux',
  'systemd-analyze': 'systemd',
  'systemd-nspawn': 'systemd-container',
  unshare: 'util-linux',
  wine: 'wine wine64',
}

/** Client libraries. Each is installed in .reference/, under its name with a hyphen for the blank. */
const LIBRARIES = ['grpcio 1.70', 'grpcio newest', 'grpc-js 1.8', 'grpc-js 1.13', 'clientv3 3.5', 'clientv3 3.7']

/** Checks for requirements that are more than one program. */
const COMPOSITE = {
  /** Namespaces for a root file system that has only the executable. */
  'bare system': () =>
    works('unshare', ['--map-root-user', '--mount', 'unshare', '--map-user=1', 'true'])
      ? undefined
      : 'this machine allows no user namespaces (unshare of util-linux 2.38)',
  /** Runs the executable of the other architecture. */
  qemu: missingEmulator,
  /** Boots systemd in a container. */
  'debian machine': missingMachine,
  'container engine': missingEngine,
  /** Runs docker-compose.yml. */
  compose: () =>
    findCompose() === undefined ? 'Compose 2 is missing (scripts/install/kubernetes.sh gets it)' : undefined,
  /** etcd's alert rules and dashboard. */
  mixin: () =>
    existsSync(join(referenceRoot, 'mixin'))
      ? undefined
      : "etcd's alert rules are missing (scripts/install/operator-tools.sh gets them)",
  /** etcd's client for Java. */
  jetcd: () =>
    existsSync(join(referenceRoot, 'jetcd')) ? missingTool('java') : 'jetcd is missing (scripts/install/jetcd.sh)',
  ...Object.fromEntries(LIBRARIES.map((library) => [library, () => missingLibrary(library)])),
  "Debian's grpcio": () =>
    works('/usr/bin/python3', ['-c', 'import grpc'])
      ? undefined
      : "Debian's grpcio is missing (apt-get install python3-grpcio)",
  patroni: () => missingPatroni('patroni'),
  'patroni-4': () => missingPatroni('patroni-4'),
  /** Runs Node.js for Windows. */
  'wine for node': () =>
    existsSync(join(referenceRoot, 'windows/node.exe'))
      ? missingTool('wine')
      : 'Node.js for Windows is missing (scripts/install/windows.sh gets it)',
  /** scripts/kubernetes-node starts it. */
  'kubernetes node': missingNode,
}

/** Debian's programs of PostgreSQL, newest version first; only some of them are on PATH. */
const POSTGRES_ROOT = '/usr/lib/postgresql'

/** Returns the path of a tool in .reference/ or on PATH, or undefined. `version` applies only to etcd's programs. */
export function findTool(name, version = DEFAULT_VERSION) {
  const isEtcdProgram = ETCD_PROGRAMS[name] !== undefined
  const own = join(referenceRoot, isEtcdProgram ? version : name, name)
  if (existsSync(own)) return own
  return [...(process.env.PATH ?? '').split(delimiter), ...(name === 'initdb' ? postgresDirectories() : [])]
    .map((directory) => join(directory, name))
    .find((path) => existsSync(path) && (!isEtcdProgram || isVersion(path, name, version)))
}

/**
 * Returns the reason why tests that need a tool cannot run; undefined when it is available. A program of etcd may be
 * followed by a version: `etcdctl 3.4`, `etcd 3.5.16`. One tool gives one text, by which the test command adds up what
 * was skipped.
 */
export function missingTool(need) {
  if (COMPOSITE[need] !== undefined) return COMPOSITE[need]()
  const [name, version = DEFAULT_VERSION] = need.split(' ')
  if (findTool(name, version) !== undefined) return undefined
  if (ETCD_PROGRAMS[name] !== undefined)
    return `${name} ${version} is missing (scripts/install/reference-etcd.sh gets it)`
  const how = SCRIPTS[name] === undefined ? `apt-get install ${PACKAGES[name] ?? name}` : `${SCRIPTS[name]} gets it`
  return `${name} is missing (${how})`
}

/** Returns the command of Compose, or undefined. Compose 1 does not count: it lacks `--wait`, which the manual uses. */
export function findCompose() {
  return [['docker', 'compose'], [findTool('docker-compose') ?? 'docker-compose']].find(([program, ...args]) => {
    const { stdout } = spawnSync(program, [...args, 'version', '--short'], { encoding: 'utf8', timeout: 20_000 })
    return Number(/\d+/.exec(stdout ?? '')?.[0]) >= 2
  })
}

const works = (program, args, options) =>
  spawnSync(program, args, { stdio: 'ignore', timeout: 20_000, ...options }).status === 0

/** Debian's etcd-client is 3.4, whose output differs from that of later versions. */
function isVersion(path, name, version) {
  const env = { ...process.env, ETCDCTL_API: '3' }
  const { stdout } = spawnSync(path, [ETCD_PROGRAMS[name]], { encoding: 'utf8', timeout: 20_000, env })
  const found = /\d+\.\d+\.\d+/.exec(stdout ?? '')?.[0]
  return `${found}.`.startsWith(`${version}.`)
}

function postgresDirectories() {
  if (!existsSync(POSTGRES_ROOT)) return []
  const versions = readdirSync(POSTGRES_ROOT).sort((a, b) => Number(b) - Number(a))
  return versions.map((version) => join(POSTGRES_ROOT, version, 'bin'))
}

function missingEmulator() {
  const [machine, debian] = process.arch === 'arm64' ? ['x86_64', 'amd64'] : ['aarch64', 'arm64']
  return findTool(`qemu-${machine}-static`) !== undefined && existsSync(`/usr/${machine}-linux-gnu/lib/libstdc++.so.6`)
    ? undefined
    : `qemu or its libraries are missing (apt-get install qemu-user-static libstdc++6-${debian}-cross)`
}

function missingLibrary(library) {
  if (!existsSync(join(referenceRoot, library.replace(' ', '-'), 'release')))
    return `${library} is missing (scripts/install/grpc-clients.sh gets it)`
  return library.startsWith('clientv3') ? missingTool('go') : undefined
}

/** Checks the unpacked package, and the libraries that it needs. */
function missingPatroni(name) {
  const directory = join(referenceRoot, name)
  if (!existsSync(directory)) return `${name} is missing (scripts/install/operator-tools.sh gets it)`
  const modules = 'import patroni.api, patroni.ha, patroni.dcs.etcd3, psycopg2'
  if (works('/usr/bin/python3', ['-c', modules], { env: { PYTHONPATH: directory } })) return undefined
  return 'libraries of patroni are missing (apt-get install python3-etcd python3-psycopg2 python3-psutil python3-dateutil python3-prettytable)'
}

/** Programs of the node by their Debian packages. */
const NODE_PROGRAMS = {
  containerd: '/usr/bin/containerd',
  runc: '/usr/sbin/runc',
  'containernetworking-plugins': '/usr/lib/cni/bridge',
  'busybox-static': '/usr/bin/busybox',
  conntrack: '/usr/sbin/conntrack',
  iptables: '/usr/sbin/iptables',
}
/** Trial mounts like the node's, made in a short-lived namespace. */
const NODE_MOUNTS = `mount -t tmpfs tmpfs /run && mkdir /run/upper /run/work &&
  mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work /etc`

function missingNode() {
  if (!existsSync(join(referenceRoot, 'kubernetes-node')))
    return 'programs of a Kubernetes node are missing (scripts/install/kubernetes.sh gets them)'
  const packages = Object.keys(NODE_PROGRAMS).filter((name) => !existsSync(NODE_PROGRAMS[name]))
  if (packages.length > 0) return `a Kubernetes node needs more programs (apt-get install ${packages.join(' ')})`
  if (!existsSync('/sys/fs/cgroup/memory/cgroup.procs'))
    return 'a Kubernetes node needs control groups of version 1 here'
  const namespaces = ['--mount', '--net', '--pid', '--ipc', '--uts', '--fork', 'sh', '-c', NODE_MOUNTS]
  return works('unshare', namespaces)
    ? undefined
    : 'this machine allows no Kubernetes node (root, namespaces, overlay mounts)'
}

function missingMachine() {
  if (!existsSync(join(referenceRoot, 'debian-machine')))
    return 'the files of a Debian machine are missing (scripts/install/debian-machine.sh gets them)'
  const program = ['systemd-nspawn', 'ip'].map(missingTool).find((reason) => reason !== undefined)
  if (program !== undefined) return program
  const trial = `${NODE_MOUNTS} && ip link add type bridge && ip link add type veth &&
    test -w "$(findmnt --types cgroup2 --first-only --noheadings --output TARGET)"`
  return works('unshare', ['--mount', '--net', '--pid', '--cgroup', '--fork', 'sh', '-c', trial])
    ? undefined
    : 'systemd cannot boot here (root, namespaces, overlay mounts, bridges, control groups of version 2)'
}

/** Tests use the engine that `docker` reaches. Without one, or with QUORATE_OWN_ENGINE=1, root starts one for them. */
function missingEngine() {
  if (!works('docker', ['--version'])) return 'docker is missing (apt-get install docker.io)'
  if (process.env.QUORATE_OWN_ENGINE !== '1' && works('docker', ['version'])) return undefined
  if (!works('dockerd', ['--version'])) return 'dockerd is missing (apt-get install docker.io)'
  return process.getuid?.() === 0 ? undefined : 'only root can start a container engine'
}
