// Completion: each command answers, and real shells use the answers.
import { existsSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import t from 'tap'
import { cleanEnvironment } from '../../support/child.ts'
import { ProgramThread, linkNamed } from '../../support/own-etcdctl.ts'
import { missing, mustFindTool } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'

const workbench = new Workbench(t)
const threads = new Map(['quorate', 'etcdctl', 'etcdutl'].map((name) => [name, workbench.own(new ProgramThread(name))]))
const run = async (name: string, ...args: string[]): Promise<string> => (await threads.get(name)!.run({ args })).stdout

for (const name of threads.keys()) {
  t.test(`${name} offers the commands and flags that its help lists`, async (t) => {
    const offered = async (...words: string[]) =>
      (await run(name, '__completeNoDesc', ...words)).split('\n').slice(0, -2)
    const visit = async (path: readonly string[]): Promise<void> => {
      const help = await run(name, ...path, '--help')
      const commands = /^Available Commands:\n(.*?)\n\n/ms.exec(help)?.[1]!.match(/(?<=^ {2})\S+/gm)
      const listed = commands ?? help.match(/(?<=^ {2}(?:-\w,| {3}) )--[\w-]+/gm)!
      const found = await offered(...path, commands ? '' : '-')
      t.same(
        listed.filter((word) => !found.includes(word)),
        [],
        [name, ...path].join(' '),
      )
      for (const command of commands ?? []) await visit([...path, command])
    }
    await visit([])
    if (name === 'quorate') t.same(await offered('--name', 'a', '--data-d'), ['--data-dir'], "the server's flags")
  })
}

/** Programs that load the file `script`, and print the candidates for each line of the file `lines` in one line. */
const SHELLS = {
  bash: [
    ...['bash', '-c'],
    `source ./script; while IFS= read -r COMP_LINE; do
      COMP_POINT=\${#COMP_LINE}; __start_etcdctl; echo "\${COMPREPLY[*]}"; done < lines`,
  ],
  // zsh completes only in its line editor, so this types into a terminal and notes what is added.
  zsh: [
    ...['zsh', '-fc'],
    `zmodload zsh/zpty; zpty z zsh -f
    zpty -w z 'autoload compinit; compinit -uD; source ./script'
    zpty -w z 'note() { zle complete-word; print -r -- \${\${=BUFFER}[-1]} >> noted; BUFFER= }; zle -N note; bindkey ^T note'
    while IFS= read -r line; do zpty -wn z "$line"$'\\C-t'; done < lines
    zpty -w z exit; zpty -r z > /dev/null; cat noted`,
  ],
  fish: [
    'fish',
    '--no-config',
    '-c',
    'source script; for line in (cat lines); echo (complete -C $line | cut -f1); end',
  ],
  powershell: [
    ...['pwsh', '-NoProfile', '-Command'],
    `Get-Content script | Out-String | Invoke-Expression
    Get-Content lines | % { (TabExpansion2 $_ $_.Length).CompletionMatches.CompletionText -join ' ' }`,
  ],
}

for (const [shell, [program = '', ...args]] of Object.entries(SHELLS)) {
  t.test(shell, { skip: process.platform === 'win32' ? 'needs a link as a program' : missing(program) }, async (t) => {
    const cwd = workbench.directory()
    const lines = [
      'etcdctl --user "$(>ran)" mem',
      'etcdctl --endpoints=a:1 lease grant --write-out=j',
      'etcdctl -w json member ad',
    ]
    writeFileSync(join(cwd, 'script'), await run('etcdctl', 'completion', shell))
    writeFileSync(join(cwd, 'lines'), lines.map((line) => `${line}\n`).join(''))
    const PATH = [dirname(linkNamed(workbench, 'etcdctl')), dirname(process.execPath), process.env['PATH']].join(
      delimiter,
    )
    const child = workbench.spawn(mustFindTool(program), args, { cwd, env: { ...cleanEnvironment(), PATH, HOME: cwd } })
    child.endInput()
    await child.exited
    t.match(child.stdout, /^member\n(?:--write-out=)?json\nadd\n$/, child.stderr)
    t.notOk(existsSync(join(cwd, 'ran')), 'typed words stay text')
  })
}
