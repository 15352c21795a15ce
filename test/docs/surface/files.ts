// Public names that tables and data files declare: the server's flags, etcd's metrics, the protocol, and the chart.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import protobuf from 'protobufjs'
import { parse } from 'yaml'
import { gatewayRoutes } from '#src/proto/generated/gateway.js'
import { PROBE_PATH } from '#src/server/bootstrap/formation/probe.js'
import { GATE_SPECS } from '#src/server/config/feature-gates.js'
import { FLAG_NAMES, fileKeyOf, flagDefinition, envVariableOf } from '#src/server/config/flag-table.js'
import { STANDARD_METRICS } from '#src/telemetry/metrics/standard-metrics.js'
import { repositoryRoot } from '../../support/repository.js'
import { slashed } from '#support/host/platform.js'

interface Schema {
  readonly properties?: Readonly<Record<string, Schema>>
  readonly enum?: readonly unknown[]
}

const CHART = 'deploy/helm/quorate'

const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8')
const filesBelow = (directory: string, ending: RegExp): string[] =>
  (readdirSync(join(repositoryRoot, directory), { recursive: true }) as string[])
    .map(slashed)
    .filter((name) => ending.test(name))
    .map((name) => `${directory}/${name}`)

export const namesInFiles = (): string[] => [...flags(), ...metrics(), ...protocol(), ...chart()]

function* flags(): Generator<string> {
  for (const name of FLAG_NAMES) {
    yield `flag --${name}`
    yield `flag --${name} variable ${envVariableOf(name)}`
    if (fileKeyOf(name) !== undefined) yield `flag --${name} key ${fileKeyOf(name)}`
    for (const choice of flagDefinition(name).choices ?? []) yield `flag --${name}=${choice}`
  }
  for (const gate of Object.keys(GATE_SPECS)) yield `flag --feature-gates=${gate}`
}

function* metrics(): Generator<string> {
  for (const [name, { labels = [] }] of STANDARD_METRICS) {
    yield `metric ${name}`
    for (const label of labels) yield `metric ${name} ${label}`
  }
}

/** The names of the fields are also those of the JSON gateway. */
function* protocol(): Generator<string> {
  // Served only until a member has found its cluster, so programs.ts cannot see it.
  yield `route peer ${PROBE_PATH}`
  for (const { path, service, method } of gatewayRoutes) yield `route client ${path} calls ${service}.${method}`
  for (const path of filesBelow('proto', /\.proto$/))
    yield* declared(protobuf.parse(read(path), { keepCase: true }).root)
}

function* declared(object: protobuf.ReflectionObject): Generator<string> {
  const name = object.fullName.slice(1)
  if (object instanceof protobuf.Service) {
    const side = (type: string, isStream = false): string => `(${isStream ? 'stream ' : ''}${type})`
    for (const one of object.methodsArray)
      yield `rpc ${name}.${one.name} ${side(one.requestType, one.requestStream)} ${side(one.responseType, one.responseStream)}`
  }
  if (object instanceof protobuf.Type)
    for (const field of object.fieldsArray) yield `message ${name}.${field.name} = ${field.id}`
  if (object instanceof protobuf.Enum)
    for (const [value, id] of Object.entries(object.values)) yield `message ${name}.${value} = ${id}`
  if (object instanceof protobuf.Namespace) for (const nested of object.nestedArray) yield* declared(nested)
}

function* chart(): Generator<string> {
  yield* values(parse(read(`${CHART}/values.yaml`)), '')
  yield* allowed(JSON.parse(read(`${CHART}/values.schema.json`)) as Schema, '')
  for (const path of filesBelow(CHART, /\.yaml$/))
    for (const [, name] of read(path).matchAll(/^ *- alert: (\w+)/gm)) yield `alert ${name}`
}

function* values(value: unknown, prefix: string): Generator<string> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return
  for (const [key, inner] of Object.entries(value)) {
    yield `chart ${prefix}${key}`
    yield* values(inner, `${prefix}${key}.`)
  }
}

function* allowed({ properties = {} }: Schema, prefix: string): Generator<string> {
  for (const [key, inner] of Object.entries(properties)) {
    yield `chart ${prefix}${key} in the schema`
    for (const choice of inner.enum ?? []) yield `chart ${prefix}${key}=${JSON.stringify(choice)}`
    yield* allowed(inner, `${prefix}${key}.`)
  }
}
