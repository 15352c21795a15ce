// Adds each setting that `systemd-analyze security` suggests for Debian's unit of etcd, alone, and runs etcd and the
// executable under it. They get equally far, or docs/reference/compatibility.md lists the setting.
//
//   SETTING='Protect|@mount'     only settings whose name matches the expression
//
// Runs: release
// Needs: debian machine, etcd 3.7, etcdctl 3.7
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { QUICK_START } from '../../support/reference-etcd.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'
import { Machine } from './machine.ts'
import { PREPARATION, SETTINGS } from './settings.ts'
import { executableUnderTest, installDebianEtcd } from './software.ts'

/** A unit that never reports its readiness takes this long to fail. */
const START_TIMEOUT_SECONDS = 30
const DROP_IN = '/etc/systemd/system/etcd.service.d/trial.conf'
/** A crash is not hidden by a restart, and writes no core. */
const TRIAL_LINES = ['Restart=no', 'LimitCORE=0', `TimeoutStartSec=${START_TIMEOUT_SECONDS}`]
const SERVES = 'serves'

/**
 * Runs the unit with the program /opt/$program, on a copy of the directory /opt/$data, which is empty or has etcd's
 * data. Prints the first step that fails, or SERVES.
 */
const TRIAL = String.raw`
systemctl stop etcd; systemctl reset-failed
ln --force /opt/$program /usr/bin/etcd
rm -rf /var/lib/etcd; cp --archive --sparse=always /opt/$data /var/lib/etcd
show() { systemctl show etcd --value --property=$1; }
call() { nsenter --target=$pid --net curl --fail --silent --connect-timeout 5 "http://127.0.0.1:2379$@"; }
fail() { echo $1; exit; }
systemctl start etcd || fail start
pid=$(show MainPID)
call /v3/kv/put --data '{"key":"bmV3","value":"bmV3"}' >/dev/null || fail write
[ $data = empty ] || [[ $(call /v3/kv/range --data '{"key":"b2xk"}') = *'"value":"b2xk"'* ]] || fail read
[[ $(call /metrics) = *$'\netcd_server_has_leader 1\n'* ]] || fail metrics
systemctl stop etcd
[ $(show Result) = success ] || fail stop
echo ${SERVES}`

/** Returns the manual's exceptions: the first column of a table in its section, which has none while all is equal. */
function listedSettings(): string[] {
  const page = readFileSync(join(repositoryRoot, 'docs/reference/compatibility.md'), 'utf8')
  const section = page.split(/^## /m).find((text) => text.startsWith('Sandboxing by systemd\n'))
  if (section === undefined) throw new Error('compatibility.md has no section "Sandboxing by systemd"')
  return [...section.matchAll(/^\| `([^`]+)`/gm)].map(([, line]) => line!)
}

const listed = listedSettings()
const workbench = new Workbench(t)
const executable = executableUnderTest(workbench)
const machine = await Machine.boot(workbench, 'm1')
await installDebianEtcd(machine)
await machine.copy(executable, '/opt/quorate', '755')
await machine.run(`${PREPARATION}
  echo 'DAEMON_ARGS="${QUICK_START.join(' ')}"' >>/etc/default/etcd
  ln /usr/bin/etcd /opt/etcd
  cp --archive /var/lib/etcd /opt/empty
  systemctl start etcd
  curl --fail http://127.0.0.1:2379/v3/kv/put --data '{"key":"b2xk","value":"b2xk"}'
  systemctl stop etcd
  cp --archive --sparse=always /var/lib/etcd /opt/used`)

/** Returns the names of the settings that systemd-analyze misses in the unit. */
async function suggestions(): Promise<string[]> {
  const output = await machine.run('LC_ALL=C.UTF-8 systemd-analyze security --json=short etcd.service')
  const checks = JSON.parse(output) as { name: string; set: boolean | null }[]
  return checks.filter(({ set }) => set === false).map(({ name }) => name)
}

const configure = (lines: readonly string[]): Promise<string> =>
  machine.run(`echo '${['[Service]', ...TRIAL_LINES, ...lines].join('\n')}' | install -D -m 644 /dev/stdin ${DROP_IN}
    systemctl daemon-reload`)

/** Runs a probe in the place of etcd, under its unit. */
async function passes(probe: string): Promise<boolean> {
  const program = `#!/bin/sh\n{ ${probe}\n} && echo passed >/var/lib/etcd/probe || echo failed >/var/lib/etcd/probe`
  const result = await machine.run(`systemctl stop etcd; systemctl reset-failed; rm -f /var/lib/etcd/probe
    install /dev/stdin /usr/bin/etcd <<'END'\n${program}\nEND
    systemctl start etcd 2>/dev/null || cat /var/lib/etcd/probe`)
  return result === 'passed'
}

/** Returns how far a program gets without data, and with etcd's. */
const outcomeOf = async (program: 'etcd' | 'quorate'): Promise<{ fresh: string; onEtcdData: string }> => ({
  fresh: await machine.run(`program=${program} data=empty ${TRIAL}`),
  onEtcdData: await machine.run(`program=${program} data=used ${TRIAL}`),
})

const suggested = await suggestions()
const selected = [...SETTINGS].filter(([name]) => new RegExp(process.env['SETTING'] ?? '').test(name))

await t.test('this test knows the settings that systemd suggests, and those that the manual lists', async (t) => {
  t.same(suggested.sort(), [...SETTINGS.keys()].sort())
  const known = [...SETTINGS.values()].map(({ lines }) => lines[0])
  t.same(
    listed.filter((line) => !known.includes(line)),
    [],
  )
})

await t.test('without a setting, both programs serve and every probe passes', async (t) => {
  await configure([])
  for (const program of ['etcd', 'quorate'] as const)
    t.same(await outcomeOf(program), { fresh: SERVES, onEtcdData: SERVES }, program)
  const probes = selected.filter(([, setting]) => setting.isAlwaysInEffect !== true).map(([, { probe }]) => probe)
  for (const probe of new Set(probes)) t.ok(await passes(probe), probe)
})

for (const [name, { lines, probe, stopsEtcdAt }] of selected) {
  await t.test(lines[0], async (t) => {
    await configure(lines)
    t.notOk((await suggestions()).includes(name), 'is what systemd suggests')
    const ofEtcd = await outcomeOf('etcd')
    t.same(ofEtcd, { fresh: stopsEtcdAt ?? SERVES, onEtcdData: stopsEtcdAt ?? SERVES }, 'etcd')
    const ofQuorate = await outcomeOf('quorate')
    const journal = await machine.run('journalctl --unit=etcd --lines=12 --output=cat')
    if (listed.includes(lines[0])) t.notSame(ofQuorate, ofEtcd, 'differs from etcd, as the manual says')
    else t.same(ofQuorate, ofEtcd, 'quorate', { journal })
    t.notOk(await passes(probe), 'takes effect')
  })
}
