// Copies the README and the manual into an archive, with the files of deploy/ that its pages install.
import { cpSync, existsSync, readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

const COPIED = [
  'README.md',
  'CHANGELOG.md',
  'SECURITY.md',
  'docs',
  'deploy/helm',
  'deploy/kubernetes',
  'deploy/monitoring',
]
const LINK = /\[([^[\]]*)\]\(([^\s#)]+)[^\s)]*\)/g

/** A link to a file that only the repository has, such as a source file, becomes text. Copy the other files first. */
export function writeManual(root, directory) {
  for (const path of COPIED) cpSync(join(root, path), join(directory, path), { recursive: true })
  for (const page of readdirSync(directory, { recursive: true }).filter((path) => path.endsWith('.md'))) {
    const has = (top, file) => existsSync(join(top, dirname(page), file))
    const text = readFileSync(join(directory, page), 'utf8')
    const rewrite = (link, words, file) => (has(root, file) && !has(directory, file) ? words : link)
    writeFileSync(join(directory, page), text.replace(LINK, rewrite))
  }
}
