// The smallest Ceph that serves S3: a monitor, a storage daemon in memory, and the gateway, all on 127.0.0.1.
import { randomUUID } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Child } from './child.ts'
import { freePort } from './ports.ts'
import { mustFindTool } from './repository.ts'
import { waitFor } from './wait.ts'
import type { Workbench } from './workbench.ts'

/** Ceph creates its pools one after the other, and each takes seconds. */
const STEP_MS = 300_000

/** Returns the gateway's process, which may not listen on `port` yet. */
export async function startCephGateway(
  workbench: Workbench,
  port: number,
  keys: { readonly accessKeyId: string; readonly secretAccessKey: string },
): Promise<Child> {
  const [directory, fsid, osdId] = [workbench.directory(), randomUUID(), randomUUID()]
  const [config, map] = [join(directory, 'ceph.conf'), join(directory, 'map')]
  const monitor = `[v2:127.0.0.1:${await freePort()}]`
  const settings = {
    fsid,
    mon_host: monitor,
    public_addr: '127.0.0.1',
    cluster_addr: '127.0.0.1',
    ms_bind_msgr1: false,
    auth_cluster_required: 'none',
    auth_service_required: 'none',
    auth_client_required: 'none',
    // The gateway's default is encryption, which needs keys.
    ms_mon_client_mode: 'crc',
    run_dir: directory,
    crash_dir: directory,
    admin_socket: '""',
    log_file: '""',
    mon_cluster_log_file: '""',
    mon_data: join(directory, 'mon'),
    mon_data_avail_crit: 0,
    osd_data: join(directory, 'osd'),
    osd_objectstore: 'memstore',
    osd_pool_default_size: 1,
    osd_pool_default_pg_num: 1,
    osd_pool_default_pgp_num: 1,
    osd_crush_chooseleaf_type: 0,
    rgw_data: directory,
    rgw_frontends: `beast endpoint=127.0.0.1:${port}`,
    rgw_thread_pool_size: 16,
  }
  writeFileSync(
    config,
    `[global]\n${Object.entries(settings)
      .map(([name, value]) => `${name} = ${value}\n`)
      .join('')}`,
  )
  mkdirSync(settings.osd_data)

  const start = (program: string, ...args: string[]): Child =>
    workbench.spawn(mustFindTool('ceph-programs'), [program, '--conf', config, ...args])
  const run = async (program: string, ...args: string[]): Promise<void> => {
    const child = start(program, ...args)
    await waitFor(`the end of ${program}`, () => !child.running, { timeoutMs: STEP_MS, detail: () => child.stderr })
    if ((await child.exited).code !== 0) throw new Error(`${program} has failed: ${child.stderr}`)
  }
  await run('monmaptool', '--create', '--fsid', fsid, '--addv', 'a', monitor, map)
  await run('ceph-mon', '--mkfs', '--id=a', '--monmap', map)
  start('ceph-mon', '--foreground', '--id=a')
  await run('ceph-osd', '--mkfs', '--id=0', '--osd-uuid', osdId, '--no-mon-config')
  await run('ceph', 'osd', 'new', osdId)
  start('ceph-osd', '--foreground', '--id=0')
  const user = ['--uid=test', '--display-name=test', '--access-key', keys.accessKeyId, '--secret', keys.secretAccessKey]
  await run('radosgw-admin', 'user', 'create', ...user)
  return start('radosgw', '-d')
}
