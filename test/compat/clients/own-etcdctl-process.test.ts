// quorate's etcdctl and the real one as processes among others. Each runs the same shell script, which prints what its
// neighbours would see: output, exit codes, what is left of the input, and the state of descriptors and terminal.
//
// Needs: etcd 3.7, etcdctl 3.7, etcdutl 3.7
import { spawnSync } from 'node:child_process'
import { symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { matches } from '#support/match.ts'
import { cleanEnvironment } from '../../support/child.ts'
import { etcdctl } from '../../support/etcdctl.ts'
import { ProgramThread, linkNamed } from '../../support/own-etcdctl.ts'
import { PACKAGE, PROGRAM } from '../../support/program.ts'
import { QUICK_START } from '../../support/reference-etcd.ts'
import { missing, mustFindTool } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'

const ON_LINUX = { skip: process.platform !== 'linux' && 'it needs Linux' }
const ON_X64 = { skip: ON_LINUX.skip || (process.arch !== 'x64' && 'it needs x64') }
const ISOLATED = ['unshare', '--map-root-user', '--mount', '--net'] as const
const canIsolate = spawnSync(ISOLATED[0], [...ISOLATED.slice(1), 'ip', 'link', 'set', 'lo', 'up']).status === 0
const IN_NAMESPACES = { skip: !canIsolate && 'it needs user namespaces, and ip' }

const workbench = new Workbench(t)
const server = await workbench.start('reference', { flags: [...QUICK_START, '--bcrypt-cost=4', '--unsafe-no-fsync'] })
const PATIENT = { ETCDCTL_DIAL_TIMEOUT: '60s', ETCDCTL_COMMAND_TIMEOUT: '60s' }
await etcdctl(server.endpoint, ['--command-timeout=60s', 'put', 'k', 'v'])
await etcdctl(server.endpoint, ['--command-timeout=60s', 'put', 'large'], { stdin: 'x'.repeat(1_000_000) })

const REAL = mustFindTool('etcdctl', '3.7')
const ours = new Map([['package', linkNamed(workbench, 'etcdctl')]])
if (PROGRAM !== PACKAGE) {
  ours.set('executable', join(workbench.directory(), 'etcdctl'))
  symlinkSync(PROGRAM[0], ours.get('executable')!)
}

/** `$E` is the program, and `$ID` a name that only this run uses. */
const FUNCTIONS = String.raw`
  await() { until "$@"; do sleep 0.2; done; }
  mode() { echo "non-blocking: $(( $(sed -n 's/^flags:\s*//p' /proc/self/fdinfo/9) >> 11 & 1 ))" >>report; } 9<&$1
  unblock() { dd oflag=nonblock count=0 status=none </dev/null; }
  echoing() { stty -a </dev/tty | grep -ow -- '-\?echo'; }
  silent() { [ "$(echoing)" = -echo ]; }
  finish() { kill -$1 $!; wait $!; echo "$1: $?" >>report; }
`

interface Surroundings {
  /** Command that runs the shell. */
  readonly within?: readonly string[]
  readonly hasTerminal?: boolean
  /** Whether the package runs beside the executable. Their Node.js and their start differ. */
  readonly isBothForms?: boolean
}

let runs = 0

/** Returns the output of `script`, and then the file `report`. */
async function outputOf(program: string, script: string, { within = [], hasTerminal }: Surroundings): Promise<string> {
  const cwd = workbench.directory()
  writeFileSync(join(cwd, 'script'), `${FUNCTIONS}\n: >report\n{\n${script}\n} 2>errors\ncat report\n`)
  const env = {
    ...cleanEnvironment(),
    ...PATIENT,
    ETCDCTL_ENDPOINTS: server.endpoint,
    PATH: `${dirname(process.execPath)}:${process.env['PATH']}`,
    E: program,
    ID: `run${++runs}`,
  }
  const [path, ...args] = [
    ...within,
    ...(hasTerminal ? ['script', '-qec', 'bash script', '/dev/null'] : ['bash', 'script']),
  ]
  const child = workbench.spawn(path!, args, { cwd, env })
  await child.exited
  return child.stdout.replaceAll(env.ID, 'ID').replaceAll('\r\n', '\n')
}

/** `expected` shows that the script has set its scene for the real one. */
async function compare(t: Test, name: string, expected: RegExp, script: string, around: Surroundings = {}) {
  const programs = [...ours].slice(around.isBothForms ? 0 : -1)
  const [real, ...found] = await Promise.all(
    [REAL, ...programs.map(([, path]) => path)].map((path) => outputOf(path, script, around)),
  )
  matches(t, real, expected, `${name}: etcd's`)
  for (const [i, [form]] of programs.entries()) t.equal(found[i], real, `${name}: ${form}`)
}

await t.test('shared and closed input', ON_LINUX, async (t) => {
  const commands = `
    $E get k
    $E user add $ID-$1 --interactive=false
    $E user passwd $ID-$1 --interactive=false
    $E user passwd $ID-$1
    $E get k --user=nobody
    mode 0; cat`
  await compare(
    t,
    'each command takes its lines',
    /created\n.*\nleft\n.*created\n.*\nleft\n/s,
    String.raw`each() { ${commands}; }
    printf 'first\nsecond\nthird\nthird\nlogin\nleft\n' >lines
    each file <lines
    cat lines | each pipe`,
  )
  await compare(
    t,
    'a value or transaction takes all',
    /^OK\n.*SUCCESS\n.*128\n128\n3\n/s,
    String.raw`printf 'a\nb' | { $E put $ID; cat; }; $E get $ID
    printf '\n\n\nmore\n' | { $E txn; cat; }
    $E put $ID <&-; echo $?; $E put $ID </; echo $?; $E txn </; echo $?`,
  )
  await compare(
    t,
    'watch -i leaves its pipe blocking',
    /^3\nPUT\nk\nv\nnon-blocking: 0\n$/,
    `{ echo watch k --rev=1; await [ -e done ]; } | {
      $E watch -i <&0 >out & await grep -q ^v out; mode 0; touch done; wait $!; echo $?; }
    cat out`,
  )
})

await t.test('shared and closed output', ON_LINUX, async (t) => {
  await compare(
    t,
    'a pipe has the mode that others give it',
    /^(?:non-blocking: 0\nTERM: \d+\nnon-blocking: 1\n){2}$/,
    `for command in 'watch k --rev=1' "lock $ID"; do
      rm -f out
      { $E $command 2>&1 & await [ -s out ]; mode 1; unblock; finish TERM; mode 1; } | cat >out
    done`,
    { isBothForms: true },
  )
  await compare(
    t,
    'a pipe that is non-blocking loses nothing, and stays so',
    /^1000007\nnon-blocking: 1\n$/,
    `{ unblock; $E get large; $E lock $ID true; mode 1; } | { sleep 0.5; wc -c; }`,
  )
  await compare(
    t,
    'readers that leave, and files',
    /^l141\n0\nbefore\nk\nv\nafter\n$/,
    `$E get large | head -c 1; echo \${PIPESTATUS[0]}
    $E get k >&-; echo $?
    { echo before; $E get k; echo after; } >file; cat file`,
  )
})

await t.test('a terminal', { skip: ON_LINUX.skip || missing('script') }, async (t) => {
  await compare(
    t,
    'settings stay as a pager leaves them',
    /^(?:echo\n){2}TERM: 143\nTERM: 0\n$/,
    `for command in 'watch k --rev=1' "lock $ID"; do
      rm -f out; stty -echo
      $E $command >out </dev/tty 2>/dev/tty & await [ -s out ]
      stty echo; finish TERM; echoing
    done`,
    { hasTerminal: true, isBothForms: true },
  )
  await compare(
    t,
    'a prompt that is stopped turns the echo on again',
    /^echo\n$/,
    `$E user add $ID </dev/tty >out & await silent; kill $!; wait $!; echoing`,
    { hasTerminal: true },
  )
  await compare(
    t,
    'a prompt leaves pasted lines to the next reader, and Ctrl-C to the script',
    /^User ID created\nleft\nnext\nstopped\n$/,
    String.raw`cat >asking <<'END'
      trap 'echo stopped >>report; exit' INT
      $E user add $ID >first; tail -1 first >>report
      read -r line; echo "$line" >>report; echo next >>report
      $E user add $ID-2 >second; echo 'goes on' >>report
END
    { await grep -qs Password first; printf 'pw\rpw\rleft\r'
      await grep -qs Password second; printf '\003'; await grep -q 'stopped\|goes on' report
    } | SHELL=/bin/bash script -qec 'bash asking' /dev/null >/dev/null`,
  )
})

await t.test('signals', ON_X64, async (t) => {
  const watching = (start: string): string => `rm -f out; ${start} $E watch k --rev=1 >out & await [ -s out ]`
  await compare(
    t,
    'they end a watch, unless they were ignored',
    /^INT: 130\nHUP: 129\nTERM: 143\n$/,
    `set -m
    ${watching('')}; finish INT
    ${watching('')}; finish HUP
    set +m
    ${watching('nohup')}; kill -HUP $!; kill -INT $!; kill -USR1 $!; finish TERM`,
    { isBothForms: true },
  )
})

await t.test('the program of lock and watch', ON_X64, async (t) => {
  const inherited = String.raw`cat >show <<'END'
      for fd in 0 {3..40}; do [ -e /proc/$$/fd/$fd ] && echo -n "$fd "; done
      cat; cat <&3; cat <&8
      echo "ignored: $(( 0x$(sed -n 's/^SigIgn:\s*//p' /proc/$$/status) & 0x7fffffff ))"
      env | grep -ai '^node_options' | sed "s,$PWD,,"
      exit 7
END
    : >empty.cjs
    show() { "$@" -- bash show 3<<<three 8< <(echo eight) 30</dev/null; echo $?; }
    trap '' HUP TSTP`
  await compare(
    t,
    'it inherits descriptors, ignored signals and NODE_OPTIONS',
    /^0 3 8 30 three\neight\nignored: 524293\n7\n.*NODE_OPTIONS=-r \/empty.cjs --max-old-space-size=500\n7\n.*\n1\n/s,
    `${inherited}
    show $E lock $ID
    export NODE_OPTIONS="-r $PWD/empty.cjs --max-old-space-size=500"
    show $E lock $ID
    show $E watch k --rev=1`,
    { isBothForms: true },
  )
  await compare(
    t,
    'it gets the bytes of variables, and its end is reported',
    /^ 61 ff 0a\n255\n1\n$/,
    String.raw`BYTES=$'a\xff' $E lock $ID printenv BYTES | od -An -tx1
    $E lock $ID -- sh -c 'kill $$'; echo $?
    $E lock $ID ./missing; echo $?`,
  )
})

await t.test(
  'options for another Node.js do not stop the executable',
  { skip: !ours.has('executable') && 'it needs the executable' },
  async (t) => {
    await compare(
      t,
      'unknown, wrong and harmful options',
      /^(?:v\n){3}$/,
      `for options in --no-experimental-fetch '--stack-trace-limit=9 --unhandled-rejections=x "' '--permission -r'; do
        NODE_OPTIONS=$options $E get k --print-value-only
      done`,
    )
  },
)

await t.test('arguments, and the last line of a failure', ON_LINUX, async (t) => {
  await compare(
    t,
    'U+FFFD is a character, and hashkv names its cause',
    /^OK\nID\uFFFD\n\uFFFD\nError: .* future revision\n$/,
    `$E put $ID\uFFFD \uFFFD; NODE_OPTIONS=--no-warnings $E get $ID\uFFFD
    $E endpoint hashkv --rev=999999 2>&1 | tail -n 1`,
  )
  const script = String.raw`$E put $'\xff' v; echo $?; NODE_OPTIONS=--no-warnings $E put $'\xff' v; echo $?`
  t.equal(await outputOf([...ours.values()].at(-1)!, script, {}), '128\n128\n', 'bytes that are no character')
})

// A fault would reach for 127.0.0.1:2379, or a name server. These scripts have their own.
const OWN_NETWORK = `ip link set lo up
  unset ETCDCTL_ENDPOINTS HTTPS_PROXY https_proxy
  '${mustFindTool('etcd', '3.7')}' --unsafe-no-fsync ${QUICK_START.join(' ')} & servers=$!
  trap 'kill -9 $servers' EXIT
  '${REAL}' put k v >/dev/null`

await t.test('an unset variable in --endpoints reaches no cluster', IN_NAMESPACES, async (t) => {
  await compare(
    t,
    'empty lists',
    /^2\n2\n2\n5\nk\nv\n1\n1\n$/,
    `${OWN_NETWORK}
    for command in 'del --prefix k' 'lock k true' 'member list' 'snapshot save a.db'; do $E --endpoints= $command; echo $?; done
    ETCDCTL_ENDPOINTS= $E get k
    unset ETCDCTL_DIAL_TIMEOUT ETCDCTL_COMMAND_TIMEOUT
    for list in , ' '; do $E --endpoints="$list" --dial-timeout=0.2s --command-timeout=0.2s del k; echo $?; done`,
    { within: ISOLATED },
  )
})

await t.test('names without a response delay neither a call nor the exit', IN_NAMESPACES, async (t) => {
  // A lookup takes 150 s. The C library looks up the name in .local.
  await compare(
    t,
    'three silent names',
    /^k\nv\n0\n$/,
    String.raw`echo '127.0.0.1 localhost m3.example.test' >hosts
    printf 'nameserver 127.0.0.1\noptions timeout:30 attempts:5\n' >resolv.conf
    echo 'hosts: files mdns dns' >nsswitch.conf
    for file in hosts resolv.conf nsswitch.conf; do mount --bind $file /etc/$file || exit; done
    ${OWN_NETWORK}
    node -e 'dgram.createSocket("udp4").bind(53, "127.0.0.1", () => console.log("up"))' >dns & servers="$servers $!"
    await [ -s dns ]
    timeout 120 $E get k --endpoints=m0.local:2379,m1.example.test:2379,m2.example.test:2379,m3.example.test:2379
    echo $?`,
    { within: ISOLATED },
  )
})

await t.test('empty and odd values of each global flag and variable', async (t) => {
  const thread = workbench.own(new ProgramThread('etcdctl'))
  const port = server.clientPort
  const at = `127.0.0.1:${port}`
  const [switches, durations, sizes] = [
    ['', 'yes', '0'],
    ['', '5', '0', '-1s', '2540400h'],
    ['', 'x', '-1', '0x7fffffffff'],
  ]
  const values: Readonly<Record<string, readonly string[]>> = {
    'auth-jwt-token': ['', 'a b', 'ä\n'],
    cacert: ['', '/', '/dev/null/a'],
    cert: ['', '/'],
    // 0 is a documented difference.
    'command-timeout': ['', '5', '2540400h'],
    debug: switches,
    'dial-timeout': durations,
    'discovery-srv': [''],
    'discovery-srv-name': ['', 'a b'],
    endpoints: [
      ...[`:${port}`, `http://:${port}`, `[]:${port}`, `[127.0.0.1]:${port}`, `[localhost]:${port}`, `0.0.0.0:${port}`],
      ...[`127.0.0.1:+0${port}`, `LOCALHOST:${port}`, `HTTP://u:p@${at}/a?b#c`, `http://${at}?a`, `http://${at}#a`],
      ...[`"${at}"`, `"http://${at}","${at}"`, ` ${at} `, `,${at},`, `${at}\r\n`, `\n${at}\nx`],
    ],
    hex: [...switches, 'T'],
    'insecure-discovery': switches,
    'insecure-skip-tls-verify': switches,
    'insecure-transport': ['', '1'],
    'keepalive-time': durations,
    'keepalive-timeout': durations,
    key: ['', '/'],
    'max-recv-bytes': [...sizes, '1'],
    'max-request-bytes': [...sizes, '1'],
    password: ['', 'a'],
    user: ['', ':', ':a', 'a:'],
    'write-out': ['', 'JSON', 'json'],
  }
  const same = async (flags: readonly string[], variables: Record<string, string> = {}): Promise<void> => {
    const defaults = Object.entries({ ...PATIENT, ETCDCTL_ENDPOINTS: at })
    const isFlag = (name: string) => flags.some((flag) => variableOf(flag.slice(2).replace(/=.*/s, '')) === name)
    const env = { ...Object.fromEntries(defaults.filter(([name]) => !isFlag(name))), ...variables }
    const args = ['get', 'k', ...flags]
    const real = workbench.spawn(REAL, args, { env: { ...cleanEnvironment(), ...env } })
    real.endInput()
    const [{ code }, found] = await Promise.all([real.exited, thread.run({ args, env })])
    const name = JSON.stringify([flags, variables])
    t.strictSame({ code: found.code, stdout: found.stdout }, { code, stdout: real.stdout }, name)
  }
  const variableOf = (name: string): string => `ETCDCTL_${name.toUpperCase().replaceAll('-', '_')}`

  const listed = (await thread.run({ args: ['options'] })).stdout.match(/(?<=^ +(?:-\w, )?--)(?!help)[\w-]+/gm)
  t.strictSame(Object.keys(values), listed, 'no flag is left out')
  for (const [name, texts] of Object.entries(values)) {
    for (const text of texts) {
      await same([`--${name}=${text}`])
      await same([], { [variableOf(name)]: text })
    }
  }
  for (const text of ['"a', `a"b`, ` "${at}"`, '\n']) await same([`--endpoints=${text}`])
  await same(['--endpoints=', `--endpoints=${at}`])
  await same(['--max-recv-bytes=1000', '--max-request-bytes=1001'])
  await same(['--debug=false'], { ETCDCTL_DEBUG: 'yes' })
})
