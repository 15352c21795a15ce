// No code decides by the words of our own messages, since a new wording would then change its behaviour silently. Give
// the cause a code where it arises, as `LogEvent`, `WaitCode` and `DialCause` do.
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import ts from 'typescript'
import { errors } from '#src/proto/index.ts'
import { repositoryRoot } from '../support/repository.ts'

/** Files that match texts which are not ours and come without a code, by whose they are. etcd's errors need no entry. */
const FOREIGN = Object.values({
  'Node.js, OpenSSL and the system': [
    'env/file-system.ts',
    'server/config/logging-config.ts',
    'tools/cli/common/connection.ts',
    'tools/cli/common/tls-mistakes.ts',
    'tools/launch/platforms.ts',
    'trust/system-cas.ts',
  ],
  'Go, whose words we repeat': [
    'host/libc-lookup.ts',
    'net/grpc/dial-failure.ts',
    'net/grpc/dial.ts',
    'server/supervisor/waiting.ts',
  ],
  gRPC: [
    'client/grpc/channel.ts',
    'client/grpc/grpc-link.ts',
    'telemetry/tracing/export-failure.ts',
    'tools/cli/keys/undelete-calls.ts',
    'tools/grpc-proxy/watch-lane.ts',
  ],
  "etcd's peer protocol and watches": [
    'client/operations/watch.ts',
    'net/rafthttp/queries.ts',
    'net/rafthttp/stream-reader.ts',
  ],
  "etcd's JSON gateway": ['api/ui/access-view.ts'],
  '0.11.0, whose words no longer change': ['api/status/journal.ts'],
  'other libraries': ['s3/errors.ts', 'server/config/yaml-dialect.ts', 'storage/leveldb/level-backend.ts'],
}).flat()

const OF_ETCD = Object.values(errors).flatMap((status) => (typeof status === 'object' ? [status.message] : []))

/** Tells whether a literal is a part of one of etcd's errors, or a pattern with such alternatives. */
const isOfEtcd = (literal: string): boolean =>
  literal
    .slice(1, -1)
    .split('|')
    .every((part) => OF_ETCD.some((message) => message.includes(part)))

const SEARCHES = /^(?:includes|startsWith|endsWith|indexOf|split|match|search)$/
/** Names under which a text for people travels. */
const FOR_PEOPLE = /(?:message|msg|reason|task|why|problem|error|failure|details|text)(?:'\]|\(\w+\))?$/i

/** Returns the places of `code` that compare a text for people with a phrase, written there or in a constant. */
function phraseMatches(code: string): string[] {
  const file = ts.createSourceFile('', code, ts.ScriptTarget.Latest, true)
  const constants = new Map(
    file.statements
      .filter(ts.isVariableStatement)
      .flatMap(({ declarationList }) =>
        declarationList.declarations.map((one) => [one.name.getText(), one.initializer]),
      ),
  )
  const isPhrase = (node: ts.Node | undefined): boolean => {
    const value = node && ts.isIdentifier(node) ? constants.get(node.text) : node
    const isLiteral = value && (ts.isLiteralExpression(value) || ts.isTemplateExpression(value))
    return isLiteral === true && /[a-z]{2}:? [a-z]{2}/i.test(value.getText()) && !isOfEtcd(value.getText())
  }
  const found: string[] = []
  const check = (node: ts.Node, text: ts.Node | undefined, phrase: ts.Node | undefined): void => {
    if (text !== undefined && FOR_PEOPLE.test(text.getText()) && isPhrase(phrase)) found.push(node.getText())
  }
  const visit = (node: ts.Node): void => {
    if (ts.isBinaryExpression(node) && /^[!=]==$/.test(node.operatorToken.getText())) check(node, node.left, node.right)
    if (ts.isCallExpression(node) && ts.isPropertyAccessExpression(node.expression)) {
      const { expression: owner, name } = node.expression
      if (SEARCHES.test(name.text)) check(node, owner, node.arguments[0])
      if (name.text === 'test' || name.text === 'exec') check(node, node.arguments[0], owner)
    }
    node.forEachChild(visit)
  }
  visit(file)
  return found
}

t.test('finds the usual ways to match a message', async (t) => {
  for (const code of [
    "error.message.includes('the disk is low')",
    "fields['task'] === 'accept writes'",
    'const DOWN = /^peer became inactive/; DOWN.test(reason)',
    "const START = 'no connection to'; errorText(error).startsWith(START)",
  ])
    t.equal(phraseMatches(code).length, 1, code)
  t.same(phraseMatches("cause === 'no answer'; text.split(', '); message.includes('no leader')"), [])
})

t.test('only the listed files match a phrase', async (t) => {
  const root = join(repositoryRoot, 'src')
  const found = readdirSync(root, { recursive: true, encoding: 'utf8' })
    .map((path) => path.replaceAll('\\', '/'))
    .filter((path) => /(?<!\.test)\.ts$/.test(path) && !path.includes('generated/') && !FOREIGN.includes(path))
    .flatMap((path) => phraseMatches(readFileSync(join(root, path), 'utf8')).map((code) => `${path}: ${code}`))
  t.strictSame(found, [])
})
