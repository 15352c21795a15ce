// Compares the SBOM and the licence texts with the bundled code. esbuild puts each module's path in a comment above its
// code, which gives a list of packages that is independent of the metafile.
import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync, readdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { cycloneDxErrors } from '../../support/cyclonedx.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'

interface Manifest {
  readonly name: string
  readonly version: string
}
interface Component extends Manifest {
  readonly purl: string
  readonly licenses: readonly unknown[]
}
interface Sbom {
  readonly metadata: { readonly component: Component }
  readonly components: readonly Component[]
}

const MODULE_COMMENT = /^ *\/\/ (\S*node_modules\/(?:@[^/]+\/)?[^/]+)\//gm
const GENERATED = ['sbom.cdx.json', 'THIRD-PARTY-LICENSES.txt']

const read = (...path: string[]): string => readFileSync(join(repositoryRoot, ...path), 'utf8')
const label = ({ name, version }: Manifest): string => `${name} ${version}`
const distinct = (labels: readonly string[]): string[] => [...new Set(labels)].sort()

/** Returns name and version of each package with code in the scripts below `directory`. */
const bundledPackages = (directory: string): string[] => {
  const paths = (readdirSync(join(repositoryRoot, directory), { recursive: true }) as string[])
    .filter((name) => /\.c?js$/.test(name))
    .flatMap((name) => [...read(directory, name).matchAll(MODULE_COMMENT)].map(([, path]) => path!))
  return distinct(distinct(paths).map((path) => label(JSON.parse(read(path, 'package.json')) as Manifest)))
}

const { packages } = JSON.parse(read('package-lock.json')) as {
  packages: Record<string, { version: string; dev?: boolean }>
}
const runtimePackages = Object.entries(packages)
  .filter(([path, { dev }]) => path !== '' && dev !== true)
  .map(([path, { version }]) => label({ name: path.replace(/.*node_modules\//, ''), version }))

for (const [directory, manifest, installed] of [
  ['bundle', 'package.json', runtimePackages],
  ['bundle/client', 'bundle/client/package.json', []],
] as const) {
  const bundled = bundledPackages(directory)

  t.test(`${directory}: the SBOM lists exactly the bundled packages and the runtime dependencies`, async (t) => {
    const text = read(directory, 'sbom.cdx.json')
    t.same(cycloneDxErrors(JSON.parse(text)), [])
    const { metadata, components } = JSON.parse(text) as Sbom
    t.equal(label(metadata.component), label(JSON.parse(read(manifest)) as Manifest))
    t.same(components.map(label).sort(), distinct([...bundled, ...installed]))
    const grpc = components.find(({ name }) => name === '@grpc/grpc-js')
    t.equal(grpc?.purl, `pkg:npm/%40grpc/grpc-js@${packages['node_modules/@grpc/grpc-js']!.version}`)
    t.same(grpc?.licenses, [{ license: { id: 'Apache-2.0' } }])
  })

  t.test(`${directory}: each bundled package has a licence text, and no other is listed`, async (t) => {
    const sections = read(directory, 'THIRD-PARTY-LICENSES.txt')
      .split(/^-{80}\n\n(?=\S+ \S+ \()/m)
      .slice(1)
    t.same(sections.map((text) => text.split(' ', 2).join(' ')).sort(), bundled)
    for (const text of sections) t.match(text, /permission|redistribution|licensed under/i, text.split('\n', 1)[0]!)
  })
}

t.test('a build in another directory gives the same SBOM and licence texts', async (t) => {
  const cwd = new Workbench(t).directory()
  const files = readdirSync(repositoryRoot).filter((name) => /^[A-Z]+(\.md)?$|\.json$/.test(name))
  for (const name of ['src', 'scripts', 'docs', ...files]) {
    cpSync(join(repositoryRoot, name), join(cwd, name), { recursive: true })
  }
  symlinkSync(join(repositoryRoot, 'node_modules'), join(cwd, 'node_modules'))
  execFileSync(process.execPath, ['scripts/bundle.mjs'], { cwd })
  for (const path of GENERATED.flatMap((name) => [`bundle/${name}`, `bundle/client/${name}`])) {
    t.equal(readFileSync(join(cwd, path), 'utf8'), read(path), path)
  }
})
