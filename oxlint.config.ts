// The rules of lint. test/architecture/lint.test.ts plants a violation of each of our own in each kind of file.
// oxlint's globs know `*`, `**` and `{a,b}`. `!(a)`, or a `**` in braces, is no error, but misses files.
import { defineConfig, type DummyRuleMap } from 'oxlint'

/** Globals that are not deterministic. Only the I/O shell may use them (docs/architecture.md). */
const seams = [
  { selector: "MemberExpression[object.name='Date'][property.name='now']", message: 'Take a Clock from env/.' },
  { selector: "MemberExpression[object.name='Math'][property.name='random']", message: 'Take a Random from env/.' },
  {
    selector: 'CallExpression[callee.name=/^(setTimeout|setInterval|setImmediate|queueMicrotask)$/]',
    message: 'Take a Clock or Scheduler from env/.',
  },
  { selector: "NewExpression[callee.name='Date'][arguments.length=0]", message: 'Take a Clock from env/.' },
]
/** Selects the calls of these assertions of tap. */
const tap = (names: string) => `CallExpression[callee.object.name=/^(t|tap)$/][callee.property.name=/^(${names})$/]`
const regExpPattern = '[arguments.1.regex], [arguments.1.callee.name=/^(RegExp|containing)$/]'
const classPattern = '[arguments.1.name=/^[A-Z][a-z]/]'
/** With any other pattern, tap accepts '14' for '4', and any longer array. */
const loosePatterns = [
  `${tap('match')}:not(${regExpPattern})`,
  `${tap('rejects|throws')}[arguments.length>1]:not(${regExpPattern}, ${classPattern})`,
  tap('has|hasStrict|matchStrict|matchOnly|matchOnlyStrict|resolveMatch'),
].map((selector) => ({
  selector,
  message: 'Write a regular expression in place, or use matches, rejects or throws of test/support/unit/match.ts.',
}))
/** A limit of a test's own fails on a busy machine. It cannot extend the runner's either. 0 means no limit. */
const timeLimits = [
  `${tap('setTimeout')}:not([arguments.0.value=0])`,
  `${tap('test')} > ObjectExpression > Property[key.name='timeout']:not([value.value=0])`,
].map((selector) => ({ selector, message: 'Set no time limit: the runner ends a file that hangs.' }))
const everywhere = [
  ...loosePatterns,
  ...timeLimits,
  {
    selector: "MethodDefinition[kind=/^[gs]et$/][key.type='PrivateIdentifier']",
    message: 'V8 calls its runtime for each use of a private accessor. Write a method.',
  },
  {
    selector: ':matches(ForStatement, ForOfStatement, WhileStatement, DoWhileStatement) [kind=/using$/]',
    message: "In the bundle, one round's error would fail all later rounds. Move the loop's body into a function.",
  },
  { selector: 'ObjectExpression > SpreadElement > ObjectExpression', message: 'Write the fields without a spread.' },
  {
    selector: "CallExpression[callee.name='invariant'] > TemplateLiteral",
    message: 'A template literal is built on every call. Pass a text with % and the values as arguments.',
  },
]
/** Sources of randomness that a run's seed does not replay, and the usual forms of private generators. */
const generators = [
  "MemberExpression[object.name='Math'][property.name=/^(random|imul)$/]",
  "ImportDeclaration[source.value='node:crypto'] > ImportSpecifier[imported.name=/^random(Int|Bytes|Fill)/]",
  "AssignmentExpression[operator='^='] > BinaryExpression[operator='<<'][left.type='Identifier']",
  "AssignmentExpression > BinaryExpression[operator=/^(%|>>>|&)$/] BinaryExpression[operator='*'] > Literal[value>=16807]",
  "BinaryExpression[operator='%'] > CallExpression.left[callee.property.name='now']",
  ":matches(VariableDeclarator[id.name=/seed$/i], Property[key.name='seed'], CallExpression[callee.name='seededRandom']) CallExpression[callee.property.name='now']",
  "MemberExpression[object.property.name='env']:matches([property.name=/SEED/], [property.value=/SEED/])",
].map((selector) => ({ selector, message: 'Use seededRandom, runSeed or seedsToRun of test/support/unit/base.ts.' }))
const shellFiles = [
  'src/telemetry/audit/{file-sink,socket-sink,read-files,log-files}.ts',
  'src/client/grpc/proxy.ts',
  'src/files/**',
  'src/host/**',
  'src/storage/**',
  'src/telemetry/metrics/**',
  'src/net/**',
  'src/s3/**',
  'src/trust/**',
  'src/api/http/**',
  'src/api/json/**',
  'src/tools/cli/**',
  'src/tools/launch/**',
  'src/api/ui/**',
  'src/server/supervisor/**',
  'src/{main,member-main}.ts',
]
/** The part of a shell directory that the simulation runs. */
const encryption = 'src/storage/encryption/**/*.ts'
/** Support of unit tests. It keeps the rules of the code that it serves. */
const support = 'test/support/unit/**/*.ts'
const shellSupport = [
  'test/support/unit/{host,net}/**',
  'test/support/unit/{host,net,api/http,api/json,storage/bbolt}.ts',
]
const shellModules = [
  'node:fs',
  'node:fs/promises',
  'node:net',
  'node:tls',
  'node:http',
  'node:http2',
  'node:child_process',
]
/** The pure part of the core (docs/architecture.md): it waits for nothing, and has no clock and no backend. */
const pureFiles = [
  'src/core/{raft,lease,apply}/**/*.ts',
  'src/core/auth/*.ts',
  'src/core/mvcc/keys/*.ts',
  'src/core/mvcc/{revision-key,log/chunk,log/chunk-cache,log/chunk-directory,log/row-memory,log/tail}.ts',
]
const impurities = [
  ':function[async=true]',
  'AwaitExpression',
  "NewExpression[callee.name='Promise']",
  "MemberExpression[object.name='Promise']",
  'CallExpression[callee.property.name=/^(then|catch|finally)$/]',
  'ImportExpression',
  'ImportSpecifier[imported.name=/^(Clock|Timer|Scheduler|TaskQueue|schedulerOf|Backend|BackendView|FileSystem|RevisionLog)$/]',
].map((selector) => ({ selector, message: 'This file is pure: take values, and return values or steps.' }))

const restrict = (...syntax: { selector: string; message: string }[]): DummyRuleMap => ({
  'eslint-js/no-restricted-syntax': ['error', ...everywhere, ...syntax],
})
const deterministic: DummyRuleMap = {
  ...restrict(...seams),
  'no-restricted-imports': [
    'error',
    {
      paths: shellModules.map((name) => ({
        name,
        allowTypeImports: true,
        message: 'Only shell directories touch the outside world.',
      })),
    },
  ],
}

export default defineConfig({
  ignorePatterns: ['node_modules', '/bundle', '/.cache', '/.reference', '/src/proto/generated'],
  options: { reportUnusedDisableDirectives: 'error' },
  plugins: ['typescript'],
  // oxlint has no rule that takes selectors.
  jsPlugins: [{ name: 'eslint-js', specifier: 'oxlint-plugin-eslint' }],
  categories: { correctness: 'off' },
  rules: {
    eqeqeq: 'error',
    'no-array-constructor': 'error',
    'no-empty': 'error',
    'no-unused-expressions': 'error',
    'no-unused-vars': ['error', { argsIgnorePattern: '^_', varsIgnorePattern: '^_' }],
    'no-useless-constructor': 'error',
    'no-var': 'error',
    'prefer-const': 'error',
    'prefer-rest-params': 'error',
    'prefer-spread': 'error',
    'typescript/ban-ts-comment': ['error', { minimumDescriptionLength: 10 }],
    'typescript/no-duplicate-enum-values': 'error',
    'typescript/no-dynamic-delete': 'error',
    'typescript/no-empty-object-type': 'error',
    'typescript/no-explicit-any': 'error',
    'typescript/no-extra-non-null-assertion': 'error',
    'typescript/no-extraneous-class': 'error',
    'typescript/no-invalid-void-type': 'error',
    'typescript/no-misused-new': 'error',
    'typescript/no-namespace': 'error',
    'typescript/no-non-null-asserted-nullish-coalescing': 'error',
    'typescript/no-non-null-asserted-optional-chain': 'error',
    'typescript/no-require-imports': 'error',
    'typescript/no-this-alias': 'error',
    'typescript/no-unnecessary-type-constraint': 'error',
    'typescript/no-unsafe-declaration-merging': 'error',
    'typescript/no-unsafe-function-type': 'error',
    'typescript/no-wrapper-object-types': 'error',
    'typescript/prefer-as-const': 'error',
    'typescript/prefer-literal-enum-member': 'error',
    'typescript/prefer-namespace-keyword': 'error',
    'typescript/triple-slash-reference': 'error',
    'typescript/unified-signatures': 'error',
  },
  // Of the entries that match a file, the last one that names a rule gives all its options.
  overrides: [
    // Old versions of Node.js read some of these, and know no `catch` without a parameter.
    {
      files: ['**/*.cjs'],
      rules: { 'typescript/no-require-imports': 'off', 'no-unused-vars': ['error', { caughtErrors: 'none' }] },
    },
    { files: ['{src,test}/**/*.ts'], rules: restrict() },
    // These need `--type-aware`. They would double the time of lint for the tests, whose types are checked anyway.
    {
      files: ['src/**/*.ts'],
      excludeFiles: ['**/*.test.ts'],
      rules: {
        'typescript/await-thenable': 'error',
        'typescript/no-array-delete': 'error',
        'typescript/no-base-to-string': 'error',
        'typescript/no-duplicate-type-constituents': 'error',
        'typescript/no-floating-promises': 'error',
        'typescript/no-for-in-array': 'error',
        'typescript/no-implied-eval': 'error',
        'typescript/no-misused-promises': 'error',
        'typescript/no-redundant-type-constituents': 'error',
        'typescript/no-unnecessary-type-assertion': 'error',
        'typescript/no-unsafe-argument': 'error',
        'typescript/no-unsafe-assignment': 'error',
        'typescript/no-unsafe-call': 'error',
        'typescript/no-unsafe-enum-comparison': 'error',
        'typescript/no-unsafe-member-access': 'error',
        'typescript/no-unsafe-return': 'error',
        'typescript/no-unsafe-unary-minus': 'error',
        'typescript/only-throw-error': 'error',
        'typescript/prefer-promise-reject-errors': 'error',
        'typescript/restrict-plus-operands': 'error',
        'typescript/switch-exhaustiveness-check': ['error', { considerDefaultExhaustiveForUnions: true }],
      },
    },
    {
      files: ['src/**/*.ts', support],
      excludeFiles: [...shellFiles, ...shellSupport, '**/*.test.ts'],
      rules: deterministic,
    },
    { files: [encryption], excludeFiles: ['**/*.test.ts'], rules: deterministic },
    {
      files: pureFiles,
      excludeFiles: ['src/core/auth/passwords.ts', '**/*.test.ts'],
      rules: restrict(...seams, ...impurities),
    },
    {
      files: ['src/**/*.ts'],
      excludeFiles: ['src/client/grpc/**', '**/*.test.ts'],
      // The plugin's copy of the rule, so that these options do not replace those of `deterministic`.
      rules: {
        'eslint-js/no-restricted-imports': [
          'error',
          { patterns: [{ group: ['@grpc/*'], message: 'Use GrpcChannel of client/.' }] },
        ],
      },
    },
    {
      files: ['src/**/*.test.ts', 'test/**/*.ts'],
      excludeFiles: ['test/support/unit/base.ts'],
      rules: restrict(...generators),
    },
    {
      files: [support],
      excludeFiles: [...shellSupport, 'test/support/unit/base.ts', '**/*.test.ts'],
      rules: restrict(...seams, ...generators),
    },
  ],
})
