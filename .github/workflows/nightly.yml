# Slow checks: all tests, new seeds, the suites of etcd and Kubernetes, and advisories for the shipped packages.
# A missing tool fails its job.
name: nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  all:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        # The suite kubernetes-node needs control groups of version 1, which these runners lack.
        flags: [--without kubernetes-node, '--package --without kubernetes-node,windows']
    # Several tools come from Debian's packages. Tests create namespaces and mounts, start a container engine, and
    # boot systemd.
    container:
      image: node:26-bookworm
      options: --privileged --init
    env:
      # GitHub mounts the socket of the host's engine, whose ports and paths the tests cannot reach.
      QUORATE_OWN_ENGINE: 1
    steps:
      - uses: actions/checkout@v6
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: apt-get update && apt-get install -y --no-install-recommends iproute2 iptables procps systemd
      - run: npm ci
      - run: .ci/install-tools
      - run: npm run test:all -- --forbid-skips ${{ matrix.flags }}

  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 100
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - run: npm ci
      - run: scripts/install/reference-etcd.sh 3.6 3.7
      - run: npm run search -- --minutes 60

  upstream:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        suite: [etcd-suite, kubernetes-suite]
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - run: npm ci
      # Each of etcd's tests runs in its own namespaces, which Ubuntu allows only to root.
      - run: sudo env "PATH=$PATH" node scripts/${{ matrix.suite }}.mjs

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      # This builds the bundle and its SBOM, which includes the client's packages.
      - run: npm ci
      - run: go install github.com/google/osv-scanner/v2/cmd/osv-scanner@latest
      - run: osv-scanner scan source --lockfile bundle/sbom.cdx.json
