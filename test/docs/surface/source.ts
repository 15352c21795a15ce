// Public names that the type checker finds. It also sees those that a short run never shows: optional JSON fields,
// metrics of features that are off, and the steps of a recovery.
import { readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import ts from 'typescript'
import { ALIASES } from '#src/server/event-history.js'
import { repositoryRoot } from '../../support/repository.js'
import { slashed } from '#support/host/platform.js'

/** Directories of the packages. */
const PACKAGES = ['.', 'bundle/client']

/** Files that write JSON of a precise type, by its reader. programs.ts reads the remaining JSON from real output. */
const WRITERS: Readonly<Record<string, string>> = {
  '/ui/history.json': 'api/http/status-page.ts',
  du: 'tools/cli/keys/du.ts',
  health: 'tools/cli/health.ts',
  history: 'tools/cli/keys/history.ts',
  status: 'tools/cli/status.ts',
  top: 'tools/cli/keys/top.ts',
  undelete: 'tools/cli/keys/undelete-report.ts',
  verify: 'tools/cli/verify.ts',
  version: 'tools/cli/version.ts',
}

const AUDIT = 'telemetry/audit/'
const METRIC = /^(etcd|grpc|nodejs|os|process|promhttp|quorate)_[a-z_]+$/

export class Source {
  readonly #program: ts.Program
  readonly #checker: ts.TypeChecker
  /** Paths of the declarations that each package ships, by its name. */
  readonly #packages = new Map(
    PACKAGES.map((directory) => {
      const text = readFileSync(join(repositoryRoot, directory, 'package.json'), 'utf8')
      const { name, types } = JSON.parse(text) as { name: string; types: string }
      return [name, join(repositoryRoot, directory, types)]
    }),
  )
  readonly #calls: (ts.CallExpression | ts.NewExpression)[] = []
  readonly #texts: (ts.StringLiteralLike | ts.TemplateExpression)[] = []
  readonly #interfaces = new Map<string, ts.InterfaceDeclaration>()

  constructor() {
    this.#program = programOf([join(repositoryRoot, 'src/main.ts'), ...this.#packages.values()])
    this.#checker = this.#program.getTypeChecker()
    const visit = (node: ts.Node): void => {
      if (ts.isCallExpression(node) || ts.isNewExpression(node)) this.#calls.push(node)
      if (ts.isStringLiteralLike(node) || ts.isTemplateExpression(node)) this.#texts.push(node)
      if (ts.isInterfaceDeclaration(node)) this.#interfaces.set(node.name.text, node)
      ts.forEachChild(node, visit)
    }
    for (const file of this.#program.getSourceFiles()) if (!pathOf(file).startsWith('..')) visit(file)
  }

  names(): string[] {
    const declared = this.#calls.flatMap((call) => [...this.#declaredBy(call)])
    return [...this.#exports(), ...this.#json(), ...this.#auditFields(), ...declared]
  }

  /** Returns the texts that look like the path of a URL. Only a running program can tell which of them are routes. */
  paths(): string[] {
    const texts = this.#texts.filter((node) => (ts.isTemplateExpression(node) ? node.head : node).text.startsWith('/'))
    return [...new Set(texts.flatMap((node) => this.#valuesOf(node)))].filter((text) =>
      /^(\/\w[\w.-]*)+\/?$/.test(text),
    )
  }

  /** Names that a call introduces: a metric, a step or task of the event history, an exit code, or an audit field. */
  *#declaredBy(call: ts.CallExpression | ts.NewExpression): Generator<string> {
    const callee = calleeOf(call)
    const args = [...(call.arguments ?? [])]
    const [first, second] = args
    if (first === undefined) return
    if (callee === 'did') {
      if (this.#valuesOf(first).length === 0) throw new Error(`src/${pathOf(call)}: a step must be a constant text`)
      const fields = second === undefined ? [] : this.#checker.getTypeAtLocation(second).getProperties()
      for (const step of this.#valuesOf(first).flatMap(withAlias)) {
        yield `metric quorate_autopilot_steps_total step="${step}"`
        yield `json /quorate/journal .steps[].step="${step}"`
        for (const { name } of fields) yield `json /quorate/journal .steps[].step="${step}" .fields.${name}`
      }
    } else if (callee === 'waits') {
      for (const task of this.#valuesOf(first).flatMap(withAlias)) yield `json /quorate/journal .waits[].task="${task}"`
    } else if (callee === 'CommandFailed' && second !== undefined) {
      for (const code of this.#valuesOf(second)) yield `exit ${code}`
    } else if (callee === 'jsonFieldText' && pathOf(call).startsWith(AUDIT)) {
      for (const name of this.#valuesOf(first)) yield `audit ${name}`
    } else if (/counter|gauge|histogram|series|summary/i.test(callee)) {
      const name = args.find((arg) => ts.isStringLiteral(arg) && METRIC.test(arg.text))
      if (name === undefined) return
      const [metric] = this.#valuesOf(name)
      yield `metric ${metric}`
      const labels = args
        .filter(ts.isArrayLiteralExpression)
        .flatMap(({ elements }) => elements.filter(ts.isStringLiteral))
      for (const { text } of labels) yield `metric ${metric} ${text}`
    }
  }

  *#json(): Generator<string> {
    for (const [reader, path] of Object.entries(WRITERS)) {
      const fields = this.#calls
        .filter((call) => calleeOf(call) === 'stringify' && pathOf(call) === path)
        .flatMap((call) => [...this.#fieldsOf(this.#checker.getTypeAtLocation(call.arguments![0]!), '')])
      if (fields.length === 0) throw new Error(`src/${path} no longer writes the JSON of ${reader}`)
      for (const field of fields) yield `json ${reader} ${field}`
    }
    const journal = this.#checker.getTypeAtLocation(this.#interfaces.get('EventHistoryBody')!)
    for (const field of this.#fieldsOf(journal, '')) yield `json /quorate/journal ${field}`
  }

  /** The lines of the audit log are put together from texts. */
  *#auditFields(): Generator<string> {
    for (const node of this.#texts.filter((text) => pathOf(text).startsWith(AUDIT)))
      for (const [, name] of node.getText().matchAll(/"(\w+)":/g)) yield `audit ${name}`
  }

  /** Yields the paths in the JSON of a type, as jq writes them, and the values of those that are one of some words. */
  *#fieldsOf(type: ts.Type, path: string, above: readonly ts.Type[] = []): Generator<string> {
    const checker = this.#checker
    if (above.includes(type)) return
    const inner = (next: ts.Type, nextPath: string): Generator<string> =>
      this.#fieldsOf(next, nextPath, [...above, type])
    const toJson = type.getProperty('toJSON')
    if (type.isUnion()) for (const one of type.types) yield* inner(one, path)
    else if (type.isStringLiteral()) yield `${path}="${type.value}"`
    else if (checker.isArrayLikeType(type)) yield* inner(type.getNumberIndexType() ?? type, `${path}[]`)
    else if (toJson !== undefined)
      yield* inner(checker.getTypeOfSymbol(toJson).getCallSignatures()[0]!.getReturnType(), path)
    else if (isObject(type))
      for (const property of type.getProperties()) {
        yield `${path}.${property.name}`
        yield* inner(checker.getTypeOfSymbol(property), `${path}.${property.name}`)
      }
  }

  *#exports(): Generator<string> {
    const checker = this.#checker
    const members = new Set<string>()
    for (const [name, path] of this.#packages) {
      const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(this.#program.getSourceFile(path)!)!)
      for (const alias of exported) {
        const symbol = alias.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(alias) : alias
        if (symbol.flags & ts.SymbolFlags.Value) yield `export ${name} value ${alias.name}`
        if (!(symbol.flags & ts.SymbolFlags.Type)) continue
        yield `export ${name} type ${alias.name}`
        for (const member of this.#membersOf(checker.getDeclaredTypeOfSymbol(symbol), alias.name)) members.add(member)
      }
    }
    for (const member of members) yield `type ${member}`
  }

  /** Yields the members of a type that the package declares, with those of nameless types within it, and its words. */
  *#membersOf(type: ts.Type, path: string): Generator<string> {
    if (type.isUnion()) for (const one of type.types) yield* this.#membersOf(one, path)
    else if (type.isStringLiteral()) yield `${path}="${type.value}"`
    else if (isObject(type))
      for (const member of type.getProperties()) {
        const [declaration] = member.declarations ?? []
        if (declaration?.getSourceFile().fileName.includes('/node_modules/') === true) continue
        // The checker's name of a symbol ends with a number that varies.
        const name = `${path}.${member.name.replace(/^__(@\w+)@\d+$/, '$1')}`
        if (name.includes('#')) continue
        yield name
        const own = this.#checker.getNonNullableType(this.#checker.getTypeOfSymbol(member))
        const isNameless = own.aliasSymbol === undefined && (own.isUnion() || own.getSymbol()?.name === '__type')
        if (isNameless && name.split('.').length < 4) yield* this.#membersOf(own, name)
      }
  }

  /** Returns all values of an expression; none if its type does not tell them. */
  #valuesOf(node: ts.Node): string[] {
    if (ts.isStringLiteralLike(node)) return [node.text]
    if (ts.isTemplateExpression(node))
      return node.templateSpans.reduce(
        (heads, { expression, literal }) =>
          heads.flatMap((head) => this.#valuesOf(expression).map((value) => head + value + literal.text)),
        [node.head.text],
      )
    const type = this.#checker.getTypeAtLocation(node)
    return (type.isUnion() ? type.types : [type]).flatMap((one) =>
      one.isStringLiteral() || one.isNumberLiteral() ? [String(one.value)] : [],
    )
  }
}

/** Reads only the project's own files and no comments: the rest would take most of the time. */
function programOf(entries: readonly string[]): ts.Program {
  const options = { target: ts.ScriptTarget.ES2023, lib: ['lib.es2023.d.ts'], strict: true, types: [] }
  const host = ts.createCompilerHost(options)
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseNone
  host.resolveModuleNameLiterals = (names, from) =>
    names.map(({ text }) => {
      if (!text.startsWith('.')) return { resolvedModule: undefined }
      const extension = from.endsWith('.d.ts') ? ts.Extension.Dts : ts.Extension.Ts
      return { resolvedModule: { resolvedFileName: join(from, '..', text.replace(/\.js$/, extension)), extension } }
    })
  return ts.createProgram(entries, options, host)
}

const withAlias = (name: string): string[] => [name, ALIASES.get(name) ?? name]

const pathOf = (node: ts.Node): string => slashed(relative(join(repositoryRoot, 'src'), node.getSourceFile().fileName))

function calleeOf({ expression }: ts.CallExpression | ts.NewExpression): string {
  const name = ts.isPropertyAccessExpression(expression) ? expression.name : expression
  return ts.isIdentifier(name) ? name.text : ''
}

/** A branded number or string is an intersection, but no object. */
const isObject = (type: ts.Type): boolean =>
  type.isIntersection() ? type.types.every(isObject) : (type.flags & ts.TypeFlags.Object) !== 0
