// Prints the JSON form of all messages that the gateway's methods use, and the table of its routes.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import * as notes from './annotations.mjs'
import { jsonName } from './names.mjs'

/** `models`: result of `loadModel` for the same directory. */
export function emitGateway(protoDirectory, models) {
  const methods = new Map(
    models.flatMap(({ services }) =>
      services.flatMap((service) => service.methods.map((method) => [`${service.full}.${method.name}`, method])),
    ),
  )
  const routes = routesOf(join(protoDirectory, 'gateway.yaml'), methods)
  const messages = reachable(
    models,
    routes.flatMap(({ method }) => [method.requestFull, method.responseFull]),
  )
  const files = new Set([...messages].map(({ file }) => file))
  for (const name of Object.keys(notes.JSON_OPTIONS)) {
    if (![...messages].some(({ message }) => message.full === name)) throw new Error(`annotation of ${name} is unused`)
  }
  const functions = Object.values(notes.JSON_OPTIONS).flatMap((options) => Object.values(options))
  return [
    '// Generated from proto/gateway.yaml and the packages that it names by scripts/generate-proto.mjs. Do not edit.',
    '',
    `import { JsonMessage } from '../json/message.ts'`,
    `import type { GatewayRoute } from '../json/types.ts'`,
    ...functions.map(([name, file]) => `import { ${name} } from '../${file}.ts'`),
    ...[...files].sort().map((file) => `import * as ${file} from './${file}.ts'`),
    '',
    ...[...messages].map(emitMessage),
    'export const gatewayRoutes: readonly GatewayRoute[] = [',
    ...routes.map(emitRoute),
    ']',
    '',
  ].join('\n')
}

/** One entry for each path; `google.api.HttpRule` gives further paths of a method as additional bindings. */
function routesOf(file, methods) {
  const { http } = parse(readFileSync(file, 'utf8'))
  return http.rules.flatMap(({ selector, additional_bindings: more = [], ...first }) => {
    const method = methods.get(selector)
    if (method === undefined) throw new Error(`${file}: there is no method ${selector}`)
    return [first, ...more].map(({ post, body, ...others }) => {
      if (post === undefined || body !== '*' || Object.keys(others).length > 0 || /[{}*]/.test(post)) {
        throw new Error(`${file}: ${selector}: only "post" with a plain path and the body "*" is supported`)
      }
      return { path: post, service: selector.slice(0, selector.lastIndexOf('.')), method }
    })
  })
}

/** These messages and all inside them, in the order of their files. */
function reachable(models, names) {
  const all = new Map(
    models.flatMap(({ file, messages }) => messages.map((message) => [message.full, { file, message }])),
  )
  const found = new Set()
  const add = (name) => {
    if (found.has(name)) return
    found.add(name)
    for (const { messageFull } of all.get(name).message.fields) if (messageFull !== undefined) add(messageFull)
  }
  names.forEach(add)
  return new Set([...all].filter(([name]) => found.has(name)).map(([, entry]) => entry))
}

/** `mvccpb.KeyValue` -> mvccpbKeyValue: one file holds names of several packages. */
const constant = (file, name) => `${file}${name}`

function emitMessage({ file, message }) {
  const type = `${file}.${message.name}`
  const options = Object.entries(notes.JSON_OPTIONS[message.full] ?? {}).map(([option, [name]]) => `${option}: ${name}`)
  const fields = message.fields.map((field) => `  ${emitField(message, field)},\n`).join('')
  return (
    `const ${constant(file, message.name)}: JsonMessage<${type}> = new JsonMessage(${type}, ${type}Codec, ` +
    `[${fields === '' ? '' : `\n${fields}`}]${options.length === 0 ? '' : `, { ${options.join(', ')} }`})\n`
  )
}

function emitField(message, field) {
  if (field.maybeAbsent || field.always) throw new Error(`${field.full}: proto2 has no JSON form here`)
  const parts = [`name: '${field.name}'`, `protoName: '${field.protoName}'`, `kind: '${field.kind}'`]
  const json = jsonName(field.protoName)
  if (json !== field.protoName) parts.push(`jsonName: '${json}'`)
  if (field.repeated) parts.push('isList: true')
  if (field.wide) parts.push('isWide: true')
  if (field.oneof !== undefined) parts.push(`oneof: '${message.full}.${field.oneof}'`)
  if (field.messageFull !== undefined)
    parts.push(`number: ${field.number}`, `message: () => ${constant(field.package, field.message)}`)
  if (field.kind === 'enum') parts.push(`values: ${field.enumPackage}.${field.enum}`)
  return `{ ${parts.join(', ')} }`
}

const emitRoute = ({ path, service, method }) =>
  `  {\n    path: '${path}',\n    service: '${service}',\n    method: '${method.name}',\n    kind: '${method.kind}',\n` +
  `    request: ${constant(method.requestPackage, method.request)},\n` +
  `    response: ${constant(method.responsePackage, method.response)},\n  },`
