// Describes the third-party code in a bundle: its licence texts, and an SBOM in CycloneDX format. Dependency scanners
// need the SBOM, because bundled packages are only `devDependencies` in package.json.
//
// Both files depend on nothing but the sources and package-lock.json: they hold no time, serial number or path.
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'

const PACKAGE_DIRECTORY = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/
export const SEPARATOR = `\n\n${'-'.repeat(80)}\n\n`

/** Returns the inputs of an esbuild metafile whose code reached an output. Tree shaking drops the others. */
export const bundledInputs = ({ outputs }) =>
  Object.values(outputs).flatMap(({ inputs }) => Object.keys(inputs).filter((path) => inputs[path].bytesInOutput > 0))

/**
 * Returns THIRD-PARTY-LICENSES.txt and sbom.cdx.json as pairs of name and text.
 * `inputs` come from `bundledInputs`. `manifest` is the package.json of the package that ships the files.
 * @throws if a bundled package has no licence text
 */
export function thirdPartyFiles(root, inputs, manifest = readJson(root, 'package.json')) {
  const directories = new Set(inputs.flatMap((path) => PACKAGE_DIRECTORY.exec(path) ?? []))
  const bundled = sortedByPurl(
    [...directories].map((path) => ({ ...readJson(root, path, 'package.json'), directory: join(root, path) })),
  )
  const installed = manifest.dependencies === undefined ? [] : runtimePackages(root)
  const licences = bundled.map((each) => `${each.name} ${each.version} (${each.license})\n\n${licenceText(root, each)}`)
  return [
    ['THIRD-PARTY-LICENSES.txt', `${[`${manifest.name} contains code of these packages.`, ...licences].join(SEPARATOR)}\n`],
    ['sbom.cdx.json', `${JSON.stringify(sbom(manifest, bundled, installed), null, 2)}\n`],
  ]
}

/** Returns the packages that npm installs for users, with the native addons of all platforms. */
const runtimePackages = (root) =>
  Object.entries(readJson(root, 'package-lock.json').packages)
    .filter(([path, { dev }]) => path !== '' && !dev)
    .map(([path, entry]) => ({ name: path.split('node_modules/').at(-1), ...entry }))

function licenceText(root, { name, license, directory }) {
  const files = readdirSync(directory).sort()
  const matching = (pattern) => files.filter((file) => pattern.test(file)).map((file) => join(directory, file))
  const paths = matching(/^(licen[cs]e|copying)/i)
  // Some packages of the AWS SDK only name their licence. The Apache License has the same text for everyone.
  if (paths.length === 0 && license === 'Apache-2.0') paths.push(join(root, 'LICENSE'))
  if (paths.length === 0) throw new Error(`the bundled package ${name} has no text of its licence (${license})`)
  return [...paths, ...matching(/^notice/i)].map((path) => readFileSync(path, 'utf8').trim()).join('\n\n')
}

function sbom(manifest, bundled, installed) {
  const bundledPurls = new Set(bundled.map(purl))
  const components = sortedByPurl([...installed, ...bundled]).map((each) => ({
    ...component('library', each),
    scope: each.optional ? 'optional' : 'required',
    properties: [{ name: 'cdx:npm:package:bundled', value: String(each.inBundle || bundledPurls.has(purl(each))) }],
  }))
  return {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { component: component(manifest.bin === undefined ? 'library' : 'application', manifest) },
    components,
    dependencies: [{ ref: purl(manifest), dependsOn: components.map((each) => each.purl) }],
  }
}

const component = (type, { name, version, license }) => ({
  type,
  'bom-ref': purl({ name, version }),
  name,
  version,
  purl: purl({ name, version }),
  licenses: [/\s/.test(license) ? { expression: license } : { license: { id: license } }],
})

/** Returns the package URL, by which scanners look up advisories. */
const purl = ({ name, version }) => `pkg:npm/${name.replace('@', '%40')}@${encodeURIComponent(version)}`

/** Sorts independently of the locale. Of several copies of one version the last is kept. */
function sortedByPurl(packages) {
  const byPurl = new Map(packages.map((each) => [purl(each), each]))
  return [...byPurl.keys()].sort().map((key) => byPurl.get(key))
}

const readJson = (...path) => JSON.parse(readFileSync(join(...path), 'utf8'))
