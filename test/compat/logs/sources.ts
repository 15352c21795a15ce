// Finds log calls and the names of their fields in source text: in etcd's Go, and in quorate's TypeScript.

import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'

/** Message -> the fields of each call that logs it, joined by commas. */
export type LogCalls = Record<string, string[]>

export interface OwnCall {
  readonly file: string
  readonly message: string
  readonly fields: readonly string[]
}

const LEVEL = /^(debug|info|warn|error|fatal)$/

const sourcesIn = (directory: string, wanted: RegExp): [string, string][] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => wanted.test(name))
    .sort()
    .map((name) => [name, readFileSync(join(directory, name), 'utf8')])

export function etcdCalls(directories: readonly string[]): LogCalls {
  const calls = new Map<string, Set<string>>()
  for (const [, text] of directories.flatMap((directory) => sourcesIn(directory, /(?<!_test)\.go$/))) {
    for (const start of text.matchAll(/(?<!status|\bt)\.(?:Debug|Info|Warn|Error|Fatal|Panic)\(\s*"([^"\\]+)",/g)) {
      const fields: string[] = []
      let depth = 1
      const rest = text.slice(start.index + start[0].length)
      for (const [token, name] of rest.matchAll(/zap\.\w+\((?:"([^"]+)")?|"(?:[^"\\]|\\.)*"|[()]/g)) {
        if (token === 'zap.Error(' || name !== undefined) fields.push(name ?? 'error')
        if (token === ')') depth--
        else if (!token.startsWith('"')) depth++
        if (depth === 0) break
      }
      if (fields.length > 0) calls.set(start[1]!, (calls.get(start[1]!) ?? new Set<string>()).add(fields.join(',')))
    }
  }
  return Object.fromEntries([...calls.keys()].sort().map((message) => [message, [...calls.get(message)!]]))
}

/** Returns the calls that log one of `messages`, directly or through a function of their file. */
export function ownCalls(directory: string, messages: ReadonlySet<string>): OwnCall[] {
  return sourcesIn(directory, /(?<!\.test)\.ts$/).flatMap(([file, text]) => {
    if (!/\.(debug|info|warn|error|fatal)\b/.test(text)) return []
    const source = ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true)
    return within(source, ts.isCallExpression).flatMap((call) => {
      const pos = call.arguments.findIndex((one) => ts.isStringLiteral(one) && messages.has(one.text))
      if (pos < 0) return []
      const inner = isLogCall(call) ? [] : logCallsOf(valueOf(call.expression), pos)
      if (!isLogCall(call) && inner.length === 0) return []
      const given = [...call.arguments.slice(pos + 1), ...inner.map((one) => one.arguments[1])]
      return [
        {
          file,
          message: (call.arguments[pos] as ts.StringLiteral).text,
          fields: given.flatMap((one) => fieldsIn(one)),
        },
      ]
    })
  })
}

const nameOf = (node: ts.Node): string => (ts.isPropertyAccessExpression(node) ? node.name : node).getText()
const isLogCall = (call: ts.CallExpression): boolean => LEVEL.test(nameOf(call.expression))

/** Returns the calls in a function that log its parameter at `pos` as their message. */
function logCallsOf(callee: ts.Node | undefined, pos: number): ts.CallExpression[] {
  const name = callee !== undefined && ts.isFunctionLike(callee) ? callee.parameters[pos]?.name.getText() : undefined
  return within(callee, ts.isCallExpression).filter((call) => isLogCall(call) && call.arguments[0]?.getText() === name)
}

function within<Found extends ts.Node>(root: ts.Node | undefined, is: (node: ts.Node) => node is Found): Found[] {
  const found: Found[] = []
  const visit = (node: ts.Node): void => {
    if (is(node)) found.push(node)
    node.forEachChild(visit)
  }
  if (root !== undefined) visit(root)
  return found
}

/** Returns the nearest definition of a name in its file. */
function valueOf(use: ts.Node): ts.Node | undefined {
  const name = nameOf(use)
  const definedBy = (node: ts.Node): ts.Node | undefined => {
    if (ts.isFunctionLike(node)) return node.name?.getText() === name ? node : undefined
    if (ts.isVariableDeclaration(node) || ts.isPropertyDeclaration(node)) {
      return node.name.getText() === name ? node.initializer : undefined
    }
    const isAssigned = ts.isBinaryExpression(node) && node.operatorToken.kind === ts.SyntaxKind.EqualsToken
    return isAssigned && nameOf(node.left) === name ? node.right : undefined
  }
  for (let scope = use.parent; scope !== undefined; scope = scope.parent) {
    if (ts.isFunctionLike(scope) && scope.parameters.some((one) => one.name.getText() === name)) return undefined
    const [definition] = within(scope, (node): node is ts.Node => definedBy(node) !== undefined)
    if (definition !== undefined) return definedBy(definition)
  }
  return undefined
}

function fieldsIn(node: ts.Node | undefined, outer: readonly ts.Node[] = []): string[] {
  if (node === undefined || outer.includes(node)) return []
  const fieldsOf = (inner: ts.Node | undefined): string[] => fieldsIn(inner, [...outer, node])
  if (ts.isObjectLiteralExpression(node)) {
    return node.properties.flatMap((one) =>
      ts.isSpreadAssignment(one) ? fieldsOf(one.expression) : one.name.getText().replaceAll("'", ''),
    )
  }
  if (ts.isParenthesizedExpression(node)) return fieldsOf(node.expression)
  if (ts.isCallExpression(node))
    return [node.expression, ...node.arguments.filter(ts.isObjectLiteralExpression)].flatMap(fieldsOf)
  if (ts.isBinaryExpression(node)) return fieldsOf(node.right)
  if (ts.isConditionalExpression(node)) return [node.whenTrue, node.whenFalse].flatMap(fieldsOf)
  if (ts.isIdentifier(node) || ts.isPropertyAccessExpression(node)) return fieldsOf(valueOf(node))
  if (ts.isBlock(node)) return within(node, ts.isReturnStatement).flatMap(({ expression }) => fieldsOf(expression))
  return 'body' in node ? fieldsOf(node.body as ts.Node) : []
}
