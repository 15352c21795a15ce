// knip reports unused files, exports, types and dependencies. Tag an export with `@public` if only generated code, or a
// program that a test writes, imports it.

export default {
  // Otherwise an entry below that has become needless is only a hint.
  treatConfigHintsAsErrors: true,
  entry: [
    // Entry points of the bundle.
    'src/{main,member-main,index,connect}.ts',
    'src/api/ui/{page,readable,node-stand-ins}.ts',
    'src/tools/launch/library.ts',
    // Programs that people run.
    '{src,test}/**/*.test.ts',
    '{scripts,bench}/*.mjs',
    // Programs that tests start by their path.
    'scripts/coverage/record.cjs',
    'scripts/executable/start.cjs',
    'scripts/mutants/{switch,trial}.mjs',
    'scripts/test/{current-tap.mjs,executable.mjs,no-async-hooks.cjs,quick-start.cjs}',
    'test/compat/clients/endurance/client.ts',
    'test/integration/embed/{rounds,client-rounds}.ts',
    'test/integration/service/instance.mjs',
    'test/sim/client/error-steps.ts',
    'test/support/own-etcdctl-thread.ts',
    'test/stress/floods/attacker.ts',
    'test/support/name-server.ts',
  ],
  project: ['{bin,src,test,bench,scripts}/**/*.{ts,js,mjs,cjs}'],
  // The generator exports every message and codec.
  ignoreIssues: { 'src/proto/generated/*.ts': ['exports', 'types'] },
  ignoreDependencies: [
    // Used by path: the CycloneDX schemas.
    '@cyclonedx/cyclonedx-library',
    // A test calls the copy that classic-level uses.
    'node-gyp-build',
  ],
  // System programs; scripts/tools.mjs and the tests check for them.
  ignoreBinaries: [
    'pkg-config',
    'setpriv',
    'cc',
    'ip',
    'nft',
    'gpg',
    'gpgconf',
    'gpgv',
    'nsenter',
    'prlimit',
    'readelf',
    'script',
    'strip',
    'systemd-analyze',
    'systemd-notify',
    'umount',
    'unshare',
  ],
}
