// The sandboxing settings that `systemd-analyze security` suggests, each with a proof that it takes effect.

export interface Setting {
  /** Lines for the section [Service]. The first one names the setting in the manual. */
  readonly lines: readonly [string, ...string[]]
  /** Shell command of the user etcd that succeeds in a service, and fails in one with the setting. */
  readonly probe: string
  /** The container lacks what the setting takes away, so the probe fails without the setting too. */
  readonly isAlwaysInEffect?: boolean
  /** The step at which the setting stops etcd itself. */
  readonly stopsEtcdAt?: 'start' | 'write'
}

/** Prepares the machine for the probes and settings. */
export const PREPARATION = `touch /tmp/outside /home/outside
install --directory --owner=etcd /usr/share/writable
install --mode=4755 /usr/bin/id /usr/local/bin/id-as-root
for kind in mnt net user uts; do readlink /proc/1/ns/$kind >/run/ns-$kind; done
install --owner=etcd /dev/null /dev/shm/left
mknod --mode=666 /dev/unlisted c 1 11
mkdir -p /srv/root/usr && cp --no-dereference /bin /lib* /srv/root/`

/** Numbers of system calls. */
const CALLS = process.arch === 'arm64' ? { mmap: 222, personality: 92 } : { mmap: 9, personality: 135 }

const perl = (condition: string): string => `perl -e 'exit !(${condition})'`
const opensSocket = (family: number, type: number): string => perl(`socket(S, ${family}, ${type}, 0)`)
/** For filters of calls that the user etcd may not make anyway. */
const IS_UNFILTERED = String.raw`grep -qE '^Seccomp:\s+0' /proc/self/status`
const sharesNamespace = (kind: string): string => `test "$(readlink /proc/self/ns/${kind})" = "$(cat /run/ns-${kind})"`

const only = (line: string, probe: string): Setting => ({ lines: [line], probe })
const hasCapability = (name: string): string =>
  `setpriv --dump | grep '^Capability bounding set' | grep -qw ${name.toLowerCase()}`

/** Capabilities by the patterns with which systemd-analyze names their groups. */
const CAPABILITIES: Record<string, string> = {
  '(CHOWN|FSETID|SETFCAP)': 'CHOWN FSETID SETFCAP',
  '(DAC_*|FOWNER|IPC_OWNER)': 'DAC_OVERRIDE DAC_READ_SEARCH FOWNER IPC_OWNER',
  'AUDIT_*': 'AUDIT_CONTROL AUDIT_READ AUDIT_WRITE',
  'MAC_*': 'MAC_ADMIN MAC_OVERRIDE',
  'NET_(BIND_SERVICE|BROADCAST|RAW)': 'NET_BIND_SERVICE NET_BROADCAST NET_RAW',
  'SET(UID|GID|PCAP)': 'SETUID SETGID SETPCAP',
  'SYS_(NICE|RESOURCE)': 'SYS_NICE SYS_RESOURCE',
}
const SINGLE_CAPABILITIES =
  `BLOCK_SUSPEND BPF IPC_LOCK KILL LEASE LINUX_IMMUTABLE MKNOD NET_ADMIN SYSLOG SYS_ADMIN SYS_BOOT
  SYS_CHROOT SYS_MODULE SYS_PACCT SYS_PTRACE SYS_RAWIO SYS_TIME SYS_TTY_CONFIG WAKE_ALARM`.split(/\s+/)
/** systemd-nspawn keeps these from its machines, since they act on the host. */
const WITHHELD = 'BLOCK_SUSPEND BPF IPC_LOCK MAC_* SYSLOG SYS_MODULE SYS_PACCT SYS_RAWIO SYS_TIME WAKE_ALARM'.split(' ')

const capabilities = [...Object.entries(CAPABILITIES), ...SINGLE_CAPABILITIES.map((name) => [name, name] as const)].map(
  ([pattern, list]): [string, Setting] => {
    const names = list.split(' ')
    const line = `CapabilityBoundingSet=~${names.map((name) => `CAP_${name}`).join(' ')}`
    const probe = names.map(hasCapability).join(' || ')
    return [
      `CapabilityBoundingSet=~CAP_${pattern}`,
      { lines: [line], probe, isAlwaysInEffect: WITHHELD.includes(pattern) },
    ]
  },
)

const NAMESPACE_FLAGS = { cgroup: '-C', ipc: '-i', mnt: '-m', net: '-n', pid: '-p', user: '', uts: '-u' }
const CALL_GROUPS = 'clock cpu-emulation debug module mount obsolete raw-io reboot swap'.split(' ')

/** Settings that systemd-analyze names by their whole line. */
const wholeLines = [
  ...Object.entries(NAMESPACE_FLAGS).map(([kind, flag]) =>
    only(`RestrictNamespaces=~${kind}`, `unshare -U ${flag} true`),
  ),
  ...CALL_GROUPS.map((group) => only(`SystemCallFilter=~@${group}`, IS_UNFILTERED)),
  only('SystemCallFilter=~@privileged', 'chown etcd /var/lib/etcd'),
  only('SystemCallFilter=~@resources', 'nice true'),
  only('RestrictAddressFamilies=~AF_NETLINK', opensSocket(16, 3)),
  only('RestrictAddressFamilies=~AF_PACKET', IS_UNFILTERED),
  // No message reaches systemd.
  { ...only('RestrictAddressFamilies=~AF_UNIX', opensSocket(1, 2)), stopsEtcdAt: 'start' } as const,
].map((setting): [string, Setting] => [setting.lines[0], setting])

/** Settings that systemd-analyze names without their value. */
const withoutValues = [
  only('LockPersonality=yes', perl(`syscall(${CALLS.personality}, 0x40000) != -1`)),
  only('MemoryDenyWriteExecute=yes', perl(`syscall(${CALLS.mmap}, 0, 4096, 7, 0x22, -1, 0) != -1`)),
  only('NoNewPrivileges=yes', 'test "$(id-as-root -u)" = 0'),
  only('PrivateDevices=yes', 'test -e /dev/unlisted'),
  only('PrivateMounts=yes', sharesNamespace('mnt')),
  only('PrivateNetwork=yes', sharesNamespace('net')),
  only('PrivateTmp=yes', 'test -e /tmp/outside'),
  only('PrivateUsers=yes', sharesNamespace('user')),
  only('ProcSubset=pid', 'test -e /proc/meminfo'),
  only('ProtectClock=yes', IS_UNFILTERED),
  only('ProtectControlGroups=yes', 'findmnt --noheadings --output=OPTIONS /sys/fs/cgroup | tail -n 1 | grep -q ^rw'),
  only('ProtectHome=yes', 'test -e /home/outside'),
  only('ProtectHostname=yes', sharesNamespace('uts')),
  only('ProtectKernelLogs=yes', IS_UNFILTERED),
  only('ProtectKernelModules=yes', IS_UNFILTERED),
  only('ProtectKernelTunables=yes', sharesNamespace('mnt')),
  only('ProtectProc=invisible', 'test -e /proc/1'),
  // It has removed this file when the unit last stopped.
  only('RemoveIPC=yes', 'test -e /dev/shm/left'),
  only('RestrictRealtime=yes', IS_UNFILTERED),
  only('RestrictSUIDSGID=yes', 'touch /usr/share/writable/file && chmod u+s /usr/share/writable/file'),
  only('SystemCallArchitectures=native', IS_UNFILTERED),
  only('UMask=0077', 'test "$(umask)" != 0077'),
  { lines: ['ProtectSystem=strict', 'ReadWritePaths=/var/lib/etcd'], probe: 'test -w /usr/share/writable' } as const,
  {
    lines: ['IPAddressDeny=any'],
    probe: perl('socket(S, 2, 2, 0) && send(S, "x", 0, pack("S n C4 x8", 2, 9, 127, 0, 0, 1))'),
    stopsEtcdAt: 'write',
  } as const,
].map((setting): [string, Setting] => [setting.lines[0].replace(/=.*/, '='), setting])

/** Settings by their names in the output of systemd-analyze. */
export const SETTINGS: ReadonlyMap<string, Setting> = new Map([
  ...capabilities,
  ...wholeLines,
  ...withoutValues,
  ['DeviceAllow=', only('DevicePolicy=closed', 'true >/dev/unlisted')],
  [
    'RestrictAddressFamilies=~AF_(INET|INET6)',
    { lines: ['RestrictAddressFamilies=~AF_INET AF_INET6'], probe: opensSocket(2, 1), stopsEtcdAt: 'start' },
  ],
  [
    'RestrictAddressFamilies=~…',
    only('RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK AF_PACKET', IS_UNFILTERED),
  ],
  [
    'RootDirectory=/RootImage=',
    {
      lines: ['RootDirectory=/srv/root', 'BindReadOnlyPaths=/usr /etc/hosts', 'BindPaths=/var/lib/etcd'],
      probe: 'test -e /etc/passwd',
    },
  ],
])
