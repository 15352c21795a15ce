// Collects the licences of the bundled packages.
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'

/** `inputs` are paths below `root`. */
export function licencesOf(root, inputs) {
  const directories = new Set(inputs.map((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0]).filter(Boolean))
  const parts = [...directories].sort().map((directory) => {
    const { name, version, license } = JSON.parse(readFileSync(join(root, directory, 'package.json'), 'utf8'))
    const texts = readdirSync(join(root, directory))
      .filter((file) => /^(licen[cs]e|notice|copying)/i.test(file))
      .map((file) => readFileSync(join(root, directory, file), 'utf8').trim())
    return [`${name} ${version} (${license})`, ...texts].join('\n\n')
  })
  return ['The program contains code of these packages.', ...parts].join(`\n\n${'-'.repeat(80)}\n\n`) + '\n'
}
