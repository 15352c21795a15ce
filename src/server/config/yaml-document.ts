// Parses YAML as etcd does: version 1.1 without dates and base-60 numbers, the first document, and only values with a
// JSON form.

import { type Document, type ParsedNode, type ScalarTag, type YAMLError, parseAllDocuments } from 'yaml'
import { errorText } from '../../base/index.js'
import { type Parsed, failed, parsed } from './go-number.js'
import { decodeYaml } from './yaml-text.js'

/** Limit of the resolved aliases per document, which guards against files that explode when expanded. */
const ALIASES_MAX = 100

/** etcd's messages, where they do not depend on the details of its parser. */
const WORDS: Partial<Record<YAMLError['code'], string>> = {
  TAB_AS_INDENT: 'found a tab character that violates indentation',
  BAD_SCALAR_START: 'found character that cannot start any token',
  BAD_DQ_ESCAPE: 'found unknown escape character',
}

/** YAML 1.2 writes octal numbers in this form; etcd accepts both. */
const OCTAL: ScalarTag = {
  identify: () => false,
  default: true,
  tag: 'tag:yaml.org,2002:int',
  test: /^[-+]?0o[0-7_]+$/,
  resolve: (text) => {
    const magnitude = BigInt(text.replaceAll('_', '').replace(/^[-+]/, ''))
    return text.startsWith('-') ? -magnitude : magnitude
  },
}

/**
 * Parses a file: maps as `Map`, integers as bigint; null for an empty file. `isStrict` refuses what etcd drops in
 * silence: repeated keys, and further documents.
 */
export const parseYaml = (bytes: Uint8Array, { isStrict = false } = {}): Parsed<unknown> => {
  const failure = (why: string) => failed(`error converting YAML to JSON: ${why}`)
  const text = decodeYaml(bytes)
  if (!text.ok) return failure(`yaml: ${text.error}`)
  try {
    const documents = parseAllDocuments(text.value, {
      version: '1.1',
      intAsBigInt: true,
      uniqueKeys: isStrict,
      logLevel: 'silent',
      customTags: (tags) => [
        OCTAL,
        ...tags.filter(
          (tag) => typeof tag === 'string' || (tag.tag !== 'tag:yaml.org,2002:timestamp' && tag.format !== 'TIME'),
        ),
      ],
    })
    const document = Array.isArray(documents) ? documents[0] : undefined
    if (document === undefined) return parsed(null)
    const hasMore = isStrict && documents.slice(1).some((other) => other.toJS({ maxAliasCount: ALIASES_MAX }) !== null)
    const why = documentProblem(document) ?? (hasMore ? 'more than one document' : undefined)
    if (why !== undefined) return failure(`yaml: ${why}`)
    const content: unknown = document.toJS({ mapAsMap: true, maxAliasCount: ALIASES_MAX })
    const unfit = jsonProblem(content)
    return unfit === undefined ? parsed(content) : failure(unfit)
  } catch (error) {
    return failure(`yaml: ${errorText(error)}`)
  }
}

const documentProblem = (document: Document.Parsed<ParsedNode>): string | undefined => {
  const { explicit, version } = document.directives.yaml
  if (explicit === true && version !== '1.1') return 'found incompatible YAML document'
  if (document.warnings.some(({ code }) => code === 'BAD_DIRECTIVE')) return 'found unknown directive name'
  const [problem] = document.errors
  if (problem === undefined) return undefined
  const why = WORDS[problem.code] ?? problem.message.split(/ at line \d+|\n/)[0] ?? problem.code
  const line = problem.linePos?.[0].line
  return line === undefined ? why : `line ${line}: ${why}`
}

/** Returns etcd's error for a value without a JSON form. The parser's own recursion limits the depth. */
const jsonProblem = (value: unknown): string | undefined => {
  if (typeof value === 'number' && !Number.isFinite(value)) {
    return `json: unsupported value: ${Number.isNaN(value) ? 'NaN' : value > 0 ? '+Inf' : '-Inf'}`
  }
  if (value instanceof Map) {
    for (const [key, item] of value as ReadonlyMap<unknown, unknown>) {
      if (key === null) return 'unsupported map key of type: %!s(<nil>)'
      if (typeof key === 'object') return 'yaml: invalid map key'
      const problem = jsonProblem(item)
      if (problem !== undefined) return problem
    }
  } else if (Array.isArray(value)) {
    for (const item of value) {
      const problem = jsonProblem(item)
      if (problem !== undefined) return problem
    }
  }
  return undefined
}
