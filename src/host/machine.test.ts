import t from 'tap'
import {
  defaultHost,
  defaultInterface,
  defaultInterface6,
  goArch,
  goOs,
  openFileCount,
  openFileLimit,
} from './machine.ts'

t.test('finds the interface of the default route', async (t) => {
  const head = 'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n'
  const rows = [
    'eth0\t000200C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0',
    'wlan0\t00000000\t010200C0\t0003\t0\t0\t600\t00000000\t0\t0\t0',
    'eth1\t00000000\t010200C0\t0003\t0\t0\t100\t00000000\t0\t0\t0',
    'down0\t00000000\t010200C0\t0002\t0\t0\t1\t00000000\t0\t0\t0',
  ]
  t.equal(defaultInterface(head + rows.join('\n') + '\n'), 'eth1')
  t.equal(defaultInterface(head + rows[0]! + '\n'), undefined)
  t.equal(defaultInterface(''), undefined)
  const zero = '0'.repeat(32)
  const six = (name: string, length = '00') =>
    `${zero} ${length} ${zero} 00 ${zero} 00000400 00000001 00000000 00000003     ${name}`
  t.equal(defaultInterface6(`${six('lo')}\n${six('eth2')}\n`), 'eth2')
  t.equal(defaultInterface6(six('eth2', '40')), undefined)
})

t.test('reads facts about this machine', async (t) => {
  const host = defaultHost()
  t.ok('address' in host ? host.address.length > 0 : host.error.length > 0)
  t.match(goArch(), /^\w+$/)
  t.match(goOs(), /^\w+$/)
  if (process.platform === 'linux') {
    t.ok((openFileCount() ?? 0) > 2)
    t.ok((openFileLimit() ?? 0) > 10)
  }
})
