// The machine code with which the executable starts is that of its assembly sources.
//
// Needs: llvm-mc, llvm-objcopy
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { mustFindTool, repositoryRoot } from '../support/repository.ts'

const DIRECTORY = join(repositoryRoot, 'scripts/executable')
const PATH = join(DIRECTORY, 'entry-code.json')

function assemble(source: string, triple: string): string {
  const input = execFileSync(mustFindTool('llvm-mc'), [`--triple=${triple}`, '--filetype=obj', join(DIRECTORY, source)])
  return execFileSync(mustFindTool('llvm-objcopy'), ['-O', 'binary', '--only-section=.text', '-', '-'], {
    input,
  }).toString('hex')
}

t.test('entry-code.json has the bytes of the sources: npm run generate writes them', async (t) => {
  const assembled = { x64: assemble('entry-x64.s', 'x86_64-linux'), arm64: assemble('entry-arm64.s', 'aarch64-linux') }
  if (process.env['GENERATE'] === '1') writeFileSync(PATH, `${JSON.stringify(assembled, undefined, 2)}\n`)
  t.strictSame(JSON.parse(readFileSync(PATH, 'utf8')), assembled)
  for (const [arch, hex] of Object.entries(assembled))
    for (const digit of '123') t.equal(hex.split(digit.repeat(8)).length, 2, `${arch} has placeholder ${digit} once`)
})
