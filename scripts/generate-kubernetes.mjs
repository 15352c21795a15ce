// Writes src/kubernetes/generated/schemas.ts from the Go modules of Kubernetes; src/kubernetes/schema.ts describes its
// format. Needs Go. With --check it only says whether the file is up to date.
//
// Numbers and types of fields come from each package's generated.proto. Their JSON names, and when JSON omits them,
// come from the tags of its Go structs.
import { mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import protobuf from 'protobufjs'
import { downloadModule } from './go-modules.mjs'

/** Oldest first; v0.N is Kubernetes 1.N. Older releases add the API versions and fields that were removed since. */
const VERSIONS = ['v0.34.3', 'v0.37.4']
const MODULES = ['apimachinery', 'api', 'apiextensions-apiserver', 'kube-aggregator'].map((name) => `k8s.io/${name}`)
/** Messages with a JSON form of their own, which src/kubernetes/protobuf.ts knows by these names. */
const SPECIAL = /^(Time|MicroTime|Duration|Quantity|IntOrString|FieldsV1|RawExtension|JSON)$/
const SCALARS = ['string', 'bytes', 'bool', 'int32', 'int64', 'double']
const META = 'k8s.io.apimachinery.pkg.apis.meta.v1'

const target = join(dirname(fileURLToPath(import.meta.url)), '../src/kubernetes/generated/schemas.ts')

/** Protobuf package -> its name in the table, which is the apiVersion of its kinds. */
const packageNames = new Map([[META, 'meta']])
/** Full name of a message -> number -> field. */
const messages = new Map()

for (const version of VERSIONS) {
  for (const module of MODULES) {
    const root = downloadModule(module, version, tmpdir())
    for (const path of readdirSync(root, { recursive: true }).sort()) {
      if (path.endsWith('/generated.proto') && !/test|example/.test(path)) readPackage(join(root, dirname(path)))
    }
  }
}

const text = tableText()
if (!process.argv.includes('--check')) {
  mkdirSync(dirname(target), { recursive: true })
  writeFileSync(target, text)
} else if (readFileSync(target, 'utf8') !== text) {
  console.error(`out of date (run "node scripts/generate-kubernetes.mjs"): ${target}`)
  process.exit(1)
}

function readPackage(directory) {
  const source = goSource(directory)
  const { package: name, root } = protobuf.parse(readFileSync(join(directory, 'generated.proto'), 'utf8'), {
    keepCase: true,
  })
  const group = /^const GroupName = "(.*)"/m.exec(source)?.[1]
  if (group !== undefined && !name.startsWith('k8s.io.apimachinery'))
    packageNames.set(name, [group, name.split('.').at(-1)].filter(Boolean).join('/'))
  else if (name !== META) packageNames.set(name, name.split('.').at(-1))
  for (const message of root.lookup(name).nestedArray) {
    const fields = messages.get(`${name}.${message.name}`) ?? new Map()
    messages.set(`${name}.${message.name}`, fields)
    // `type X v1.X` takes its fields from another version of the group.
    const origin = new RegExp(`^type ${message.name} \\w*(v\\d\\w*)\\.${message.name}$`, 'm').exec(source)?.[1]
    const structs = origin === undefined ? source : goSource(join(directory, '..', origin))
    for (const { id, type, repeated, map } of message.fieldsArray) {
      fields.set(id, {
        ...goField(structs, message.name, id),
        type: SCALARS.includes(type) ? type : type.startsWith('.') ? type.slice(1) : `${name}.${type}`,
        shape: map ? '{}' : repeated ? '[]' : '',
      })
    }
  }
}

function goSource(directory) {
  return readdirSync(directory)
    .filter((name) => name.endsWith('.go') && !/_test\.go$|generated/.test(name))
    .map((name) => readFileSync(join(directory, name), 'utf8'))
    .join('\n')
}

/** Returns the JSON name of a field and its mark; nothing if the struct lacks the field. */
function goField(source, struct, number) {
  if (new RegExp(`^type ${struct} \\[\\]`, 'm').test(source)) return { name: '=', mark: '' }
  const body = new RegExp(`^type ${struct} struct \\{\\n(.*?)^\\}`, 'ms').exec(source)?.[1] ?? ''
  for (const [, first, type, tags] of body.matchAll(/^\t([\w.*]+)(?: +([^\s`]+))? +`(.*?)`/gm)) {
    if (Number(/protobuf:"\w+,(\d+)/.exec(tags)?.[1]) !== number) continue
    const [name, ...options] = /json:"(.*?)"/.exec(tags)?.[1].split(',') ?? ['']
    if (name === '') return { name: type === undefined ? '.' : first, mark: '' }
    const isPointer = type?.startsWith('*')
    if (options.includes('omitzero') && !isPointer) return { name, mark: '?' }
    if (!options.includes('omitempty')) return { name, mark: isPointer ? '*!' : '!' }
    return { name, mark: isPointer ? '*' : '' }
  }
  return {}
}

function splitName(full) {
  return [packageNames.get(full.slice(0, full.lastIndexOf('.'))), full.slice(full.lastIndexOf('.') + 1)]
}

/** Lists the kinds, which begin with an ObjectMeta, and all messages that they contain. */
function tableText() {
  const wanted = new Set(
    [...messages.keys()].filter((name) => messages.get(name).get(1)?.type === `${META}.ObjectMeta`),
  )
  const packages = new Map()
  for (const full of wanted) {
    const [home, message] = splitName(full)
    const fields = [...messages.get(full)].sort(([a], [b]) => a - b)
    const texts = fields.map(([number, { name, mark, type, shape }]) => {
      if (name === undefined) throw new Error(`no Go field for number ${number} of ${full}`)
      const [other, bare] = splitName(type)
      const isBuiltIn = SCALARS.includes(type) || SPECIAL.test(bare)
      if (!isBuiltIn && !messages.has(type)) throw new Error(`${full} has the unknown type ${type}`)
      if (!isBuiltIn) wanted.add(type)
      return `${number} ${name} ${shape}${isBuiltIn || other === home ? bare : `${other}.${bare}`}${mark}`
    })
    packages.set(home, [...(packages.get(home) ?? []), `    ${message}: '${texts.join(',')}',\n`])
  }
  const blocks = [...packages].map(([name, lines]) => `  '${name}': {\n${lines.sort().join('')}  },\n`)
  return `// Generated by scripts/generate-kubernetes.mjs from Kubernetes' schemas (${VERSIONS.join(', ')}); see NOTICE. Do not edit.

export const SCHEMAS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
${blocks.sort().join('')}}
`
}
