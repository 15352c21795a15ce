// `npm run bench -- NAME [FLAGS]` runs NAME.mjs of this directory, by default `loads`. The opening comment of a program
// is its help, and the first sentence is its line in `npm run bench -- list`.
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { refuse } from './support/options.mjs'

const names = readdirSync(import.meta.dirname).flatMap((file) => /^(?!run\.)(.*)\.mjs$/.exec(file)?.[1] ?? [])
const pathOf = (name) => join(import.meta.dirname, `${name}.mjs`)
const helpOf = (name) => /^(\/\/.*\n)*/.exec(readFileSync(pathOf(name), 'utf8'))[0].replace(/^\/\/ ?/gm, '')
const lineOf = (name) =>
  `  ${name.padEnd(17)}${helpOf(name)
    .split(/[.:]\s/)[0]
    .replaceAll('\n', ' ')}`
const usage = ['npm run bench -- NAME [--help] [--brief] [--record PATH] [FLAGS]\n', ...names.map(lineOf)].join('\n')

const name = /^([^-]|--help$)/.test(process.argv[2] ?? '') ? process.argv.splice(2, 1)[0] : 'loads'
if (name === 'list' || name === '--help') console.log(usage)
else if (!names.includes(name)) refuse(`there is no benchmark "${name}"\n\n${usage}`)
else if (process.argv.includes('--help')) console.log(helpOf(name))
else {
  process.argv[1] = pathOf(name)
  await import(`./${name}.mjs`)
}
