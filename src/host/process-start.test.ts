import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { processStartTime } from './process-start.ts'
import { temporaryDirectory } from '#support/host.ts'

const skip = process.platform === 'win32' && 'the stand-in for PowerShell is a shell script'

t.test('asks PowerShell on Windows, and has no answer when that fails', { skip }, async (t) => {
  const directory = temporaryDirectory(t)
  const script = `#!/bin/sh\ncase "$4" in *"'ProcessId=42'"*) printf '07123456\\r\\n';; *) echo error; exit 1;; esac\n`
  writeFileSync(join(directory, 'powershell.exe'), script, { mode: 0o755 })
  const { PATH } = process.env
  process.env['PATH'] = directory
  t.teardown(() => void (process.env['PATH'] = PATH))
  t.equal(await processStartTime(42, 'win32'), '07123456')
  t.equal(await processStartTime(43, 'win32'), '')
})

t.test('has no answer on systems that derive the start time from the clock', async (t) => {
  t.equal(await processStartTime(process.pid, 'freebsd'), '')
})
