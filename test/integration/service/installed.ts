// Installs the current build as users get it.
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { repositoryRoot } from '../../support/repository.ts'
import type { Workbench } from '../../support/workbench.ts'

interface Manifest {
  readonly files: readonly string[]
  readonly dependencies: Readonly<Record<string, string>>
  readonly optionalDependencies: Readonly<Record<string, string>>
}

const read = (name: string): unknown => JSON.parse(readFileSync(join(repositoryRoot, name), 'utf8'))
const manifest = read('package.json') as Manifest

/** Returns the path of the tarball. It packs a copy, since `prepare` would replace the bundle under other tests. */
export function pack(workbench: Workbench): string {
  const cwd = workbench.directory()
  const { packages } = read('package-lock.json') as { packages: Record<string, { inBundle?: true }> }
  const bundled = Object.keys(packages).filter((path) => packages[path]!.inBundle)
  for (const path of [...manifest.files.map((pattern) => pattern.replace(/\/\*.*/, '')), ...bundled])
    cpSync(join(repositoryRoot, path), join(cwd, path), { recursive: true, dereference: true })
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ ...manifest, scripts: {} }))
  return join(cwd, execFileSync('npm', ['pack', '--silent'], { cwd, encoding: 'utf8' }).trim())
}

/** Returns a project with the unpacked tarball. Its dependencies are links to ours, so that no registry is needed. */
export function installed(workbench: Workbench, tarball = pack(workbench)): string {
  const project = workbench.directory()
  const target = join(project, 'node_modules/quorate')
  mkdirSync(target, { recursive: true })
  execFileSync('tar', ['xf', tarball, '--strip-components=1'], { cwd: target })
  for (const name of Object.keys({ ...manifest.dependencies, ...manifest.optionalDependencies })) {
    const path = join('node_modules', name)
    if (existsSync(join(target, path)) || !existsSync(join(repositoryRoot, path))) continue
    mkdirSync(dirname(join(project, path)), { recursive: true })
    symlinkSync(join(repositoryRoot, path), join(project, path))
  }
  return project
}
