import tseslint from 'typescript-eslint'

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
const tap = (names) => `CallExpression[callee.object.name=/^(t|tap)$/][callee.property.name=/^(${names})$/]`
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
  'src/storage/!(encryption)/**',
  'src/storage/*.ts',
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
/** Support of unit tests. It keeps the rules of the code that it serves. */
const support = 'test/support/unit/**/!(*.test).ts'
const shellSupport = 'test/support/unit/{host,net,api/http,api/json,storage/bbolt}{.ts,/**}'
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
  'src/core/auth/!(passwords).ts',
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

export default tseslint.config(
  { ignores: ['bundle/**', '.cache/**', 'node_modules/**', '.reference/**', 'src/proto/generated/**'] },
  {
    files: ['src/**/*.ts', 'test/**/*.ts'],
    extends: [tseslint.configs.recommendedTypeChecked, tseslint.configs.strict],
    languageOptions: {
      parserOptions: {
        project: ['./tsconfig.json', './src/api/ui/tsconfig.json'],
        tsconfigRootDir: import.meta.dirname,
      },
    },
    rules: {
      '@typescript-eslint/no-floating-promises': 'error',
      '@typescript-eslint/no-misused-promises': 'error',
      '@typescript-eslint/switch-exhaustiveness-check': ['error', { considerDefaultExhaustiveForUnions: true }],
      '@typescript-eslint/no-non-null-assertion': 'off',
      '@typescript-eslint/restrict-template-expressions': 'off',
      '@typescript-eslint/no-unused-vars': ['error', { argsIgnorePattern: '^_', varsIgnorePattern: '^_' }],
      '@typescript-eslint/require-await': 'off',
      '@typescript-eslint/unbound-method': 'off',
      'no-empty': ['error', { allowEmptyCatch: false }],
      'no-restricted-syntax': ['error', ...everywhere],
      eqeqeq: ['error', 'always'],
    },
  },
  {
    files: ['src/**/*.ts', support],
    ignores: [...shellFiles, shellSupport, 'src/**/*.test.ts'],
    rules: {
      'no-restricted-syntax': ['error', ...everywhere, ...seams],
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
    },
  },
  {
    files: pureFiles,
    ignores: ['src/**/*.test.ts'],
    rules: { 'no-restricted-syntax': ['error', ...everywhere, ...seams, ...impurities] },
  },
  {
    files: ['src/**/*.ts'],
    ignores: ['src/client/grpc/**', 'src/**/*.test.ts'],
    rules: {
      '@typescript-eslint/no-restricted-imports': [
        'error',
        { patterns: [{ group: ['@grpc/*'], message: 'Use GrpcChannel of client/.' }] },
      ],
    },
  },
  // Rules that need types would double the time of lint for the tests, whose types the build checks anyway.
  { files: ['src/**/*.test.ts', 'test/**/*.ts'], extends: [tseslint.configs.disableTypeChecked] },
  {
    files: ['src/**/*.test.ts', 'test/**/*.ts'],
    ignores: ['test/support/unit/base.ts'],
    rules: { 'no-restricted-syntax': ['error', ...everywhere, ...generators] },
  },
  {
    files: [support],
    ignores: [shellSupport, 'test/support/unit/base.ts'],
    rules: { 'no-restricted-syntax': ['error', ...everywhere, ...seams, ...generators] },
  },
)
