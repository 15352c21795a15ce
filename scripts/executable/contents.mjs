// Describes the third-party code in an executable: that of the bundle, the addons of one architecture, and Node.js.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { SEPARATOR } from '../bundle/third-party.mjs'

/** Returns THIRD-PARTY-LICENSES.txt and sbom.cdx.json as pairs of name and text. `node` and `addons`: inputs.mjs. */
export function contentsOf(bundle, arch, node, addons) {
  const read = (path) => readFileSync(path, 'utf8').trim()
  const bundled = read(join(bundle, 'THIRD-PARTY-LICENSES.txt'))
  const licences = [
    bundled,
    ...addons.map(({ packages, licences }) => [`Native code of ${packages[0]}`, ...licences.map(read)].join('\n\n')),
    `Node.js ${node.version} (MIT)\n\n${read(node.licence)}`,
  ]

  // The package's SBOM also has the addons of all other platforms, and the packages that choose among them.
  const sbom = JSON.parse(read(join(bundle, 'sbom.cdx.json')))
  const native = addons.flatMap(({ packages }) => packages)
  const components = [
    nodeComponent(arch, node),
    ...sbom.components
      .filter(({ name, version }) => native.includes(name) || bundled.includes(`${SEPARATOR}${name} ${version} (`))
      .map((each) => ({
        ...each,
        scope: 'required',
        properties: [{ name: 'cdx:npm:package:bundled', value: 'true' }],
      })),
  ]
  const dependencies = [{ ref: sbom.metadata.component.purl, dependsOn: components.map(({ purl }) => purl) }]
  return [
    ['THIRD-PARTY-LICENSES.txt', `${licences.join(SEPARATOR)}\n`],
    ['sbom.cdx.json', `${JSON.stringify({ ...sbom, components, dependencies }, null, 2)}\n`],
  ]
}

/** Scanners find the advisories of Node.js by its CPE name. */
function nodeComponent(arch, { version }) {
  const purl = `pkg:generic/node@${version}?arch=${arch}&os=linux`
  return {
    type: 'platform',
    'bom-ref': purl,
    name: 'node',
    version,
    purl,
    cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`,
    licenses: [{ license: { id: 'MIT' } }],
    scope: 'required',
  }
}
