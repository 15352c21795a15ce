// The programs that tests install on a machine.
import { join } from 'node:path'
import { mustFindTool } from '../../support/repository.ts'
import type { Workbench } from '../../support/workbench.ts'
import { archivesUnderTest, ownArchitecture, unpack } from '../executable/archives.ts'
import type { Machine } from './machine.ts'

export const ETCD_VERSION = '3.7'

/** Returns the path of the executable under test. */
export const executableUnderTest = (workbench: Workbench): string => {
  const directory = workbench.directory()
  unpack(archivesUnderTest(workbench), ownArchitecture, directory)
  return join(directory, 'etcd')
}

/**
 * Installs Debian's package etcd-server: its unit, its user with the home /var/lib/etcd, and /etc/default/etcd. The unit
 * is enabled, but not started. Debian 12 has etcd 3.4, which forms no cluster with quorate, so the reference replaces
 * /usr/bin/etcd.
 */
export const installDebianEtcd = async (machine: Machine): Promise<void> => {
  await machine.run(`printf '#!/bin/sh\\nexit 101\\n' | install /dev/stdin /usr/sbin/policy-rc.d
    dpkg --install /opt/etcd-server.deb
    rm /usr/sbin/policy-rc.d`)
  await machine.copy(mustFindTool('etcd', ETCD_VERSION), '/usr/bin/etcd', '755')
}

/** Returns properties of a unit, by the names of `systemctl show`. */
export const unitState = async <Name extends string>(
  machine: Machine,
  unit: string,
  ...names: Name[]
): Promise<Record<Name, string>> => {
  const lines = (await machine.run(`systemctl show ${unit} --property=${names.join()}`)).split('\n')
  return Object.fromEntries(lines.map((line) => line.split(/=(.*)/, 2))) as Record<Name, string>
}
