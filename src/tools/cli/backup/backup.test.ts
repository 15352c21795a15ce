import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { temporaryDirectory } from '#support/host.ts'
import { matches } from '#support/match.ts'
import { runSubcommand, type Subcommand } from '../common/run.ts'
import { list } from './list.ts'
import { restore } from './restore.ts'
import { run } from './run.ts'
import { verify } from './verify.ts'

const failureOf = async (command: Subcommand, ...words: string[]): Promise<string> => {
  let text = ''
  const output = { out: () => undefined, err: (more: string) => void (text += more) }
  const code = await runSubcommand('quorate backup x', command, words, output)
  return `${code} ${text.split('\n')[0]}`
}

t.test('refuses contradictory arguments before anything is written', async (t) => {
  const dir = temporaryDirectory(t)
  const note = join(dir, 'note.txt')
  writeFileSync(note, 'not of an archive')
  const from = `--from=${dir}`
  const output = `--output=${join(dir, 'x.db')}`
  const cases: [Subcommand, string[], RegExp][] = [
    [run, [], /^128 Error: --to is required$/],
    [run, ['--to=x', '--endpoints='], /^128 Error: --endpoints is empty$/],
    [run, ['--to=x', '--cert=none', '--key=none'], /^128 Error: open none: no such file or directory$/],
    [run, [`--to=${dir}`, '--full-every=1ms'], /^128 Error: --full-every must be between 1000ms and /],
    [run, [`--to=${dir}`, '--metrics-listen=1'], /^128 Error: --metrics-listen: address 1: missing port in address$/],
    [run, [`--to=${note}`], /^128 Error: --to: .*note.txt is not a directory; /],
    [run, [`--to=${note}`, '--keep=-168h'], /^128 Error: --keep must not be negative; /],
    [run, ['--to=gs://b/etcd', '--full-every=1ms'], /^128 Error: --to: gs:.* is neither .* set AWS_ENDPOINT_URL_S3/],
    [run, ['--to=S3://b', '--full-every=1ms'], /^128 Error: --to: S3:.* is neither /],
    [list, [], /^128 Error: --from is required$/],
    [list, [from, '-w', 'x'], /^4 Error: unsupported output format$/],
    [list, ['--from=/none'], /^1 Error: \/none: no such directory$/],
    [list, [from], /^1 Error: .*: nothing that can be restored$/],
    [verify, [from], /^1 Error: the archive is empty$/],
    [restore, [from], /^128 Error: one of --output and --data-dir is required$/],
    [restore, [from, output, '--data-dir=d'], /^128 Error: one of --output and --data-dir is required$/],
    [restore, [from, output, '--to-revision=1', '--to-time=x'], /^128 Error: only one of --to-revision and --to-time$/],
    [
      restore,
      [from, output, '--to-time=2026-01-31T18:00:00'],
      /^128 Error: --to-time: "2026-01-31T18:00:00" has no zone: add Z for UTC, or an offset as in 2026-01-31T18:00:00\+01:00$/,
    ],
    [
      restore,
      [from, output, '--to-time=yesterday'],
      /^128 Error: --to-time: "yesterday" is not a time with a zone, such as 20/,
    ],
    [restore, [from, `--output=${dir}`], /^128 Error: --output: .* is a directory; name a file in it$/],
    [restore, [from, `--output=${dir}/none/x.db`], /^128 Error: --output: no directory .*none$/],
    [restore, [`--from=${note}`, output], /^128 Error: --from: .*note.txt is not a directory; /],
    [
      restore,
      [from, output, '--bump-revision=1', '--mark-compacted=false'],
      /^128 Error: --mark-compacted required if --revision-bump > 0$/,
    ],
    [restore, [from, output, '--to-time', ''], /^128 Warning: --to-time is empty, /],
    [restore, [from, output, '--to-revision=0'], /^128 Warning: --to-revision is 0, /],
    [restore, [from, output], /^1 Error: .*: no full snapshot$/],
    [restore, [from, `--data-dir=${join(dir, 'new')}`], /^1 Error: .*: no full snapshot$/],
    [restore, [from, `--data-dir=${dir}`], /^1 Error: data-dir .* not empty or could not be read$/],
  ]
  for (const [command, words, expected] of cases)
    matches(t, await failureOf(command, ...words), expected, words.join(' '))
})
