// The limit of a member's cgroup changes while it runs, as by an in-place resize of its pod.
import { readFileSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { freePort } from '../../support/ports.ts'
import { MemoryGroup } from '../../support/memory-group.ts'
import { serverCommand } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const MIB = 2 ** 20
const group = new MemoryGroup(1024 * MIB)
const skip = !group.isEnforced && 'needs the right to create cgroups'

function limitFileOf(pid: number): string {
  const groups = readFileSync(`/proc/${pid}/cgroup`, 'utf8')
  const v1 = /:memory:(.*)/.exec(groups)?.[1]
  if (v1 !== undefined) return `/sys/fs/cgroup/memory${v1}/memory.limit_in_bytes`
  return `/sys/fs/cgroup${/^0::(.*)/m.exec(groups)![1]!}/memory.max`
}

t.setTimeout(0)

await t.test('a lowered limit refuses keys, and the remedy of that error works', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const [url, peerUrl] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`]
  const [program, args] = serverCommand('quorate')
  const urls = [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`, `--listen-peer-urls=${peerUrl}`]
  const member = workbench.spawn(...group.command(program, [...args, ...urls, `--data-dir=${workbench.directory()}`]))
  const logs = (text: string) => waitFor(text, () => member.stderr.includes(text), { detail: () => member.stderr })
  const resize = async (mib: number): Promise<void> => {
    writeFileSync(limitFileOf(member.pid), String(mib * MIB))
    await logs(`"limit":"${mib}MiB"`)
  }
  let keys = 0
  /** Returns the error that comes before there are `keysMax` long keys. */
  const fill = async (keysMax: number): Promise<string | undefined> => {
    for (; keys < keysMax; keys += 100) {
      const success = Array.from({ length: 100 }, (_, i) => ({
        request_put: { key: btoa(`${keys + i}/`.padEnd(4000)) },
      }))
      const response = await fetch(`${url}/v3/kv/txn`, { method: 'POST', body: JSON.stringify({ success }) })
      const text = await response.text()
      if (!response.ok) return text
    }
    return undefined
  }
  await logs('serving client traffic')
  await resize(256)
  t.match(await fill(60_000), /no memory for new keys.*raise the memory limit of the member's container/)
  await resize(512)
  t.equal(await fill(keys + 5000), undefined)
})
group.close()
