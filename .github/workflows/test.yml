# The gate without skips, and the quick tests on each system.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-latest, windows-latest]
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          # The oldest release that `engines` allows. The other jobs have the newest.
          node-version: '26.9'
          cache: npm
      - run: npm ci
      - run: npm test

  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # As in nightly.yml.
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v6
        with:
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
      - uses: actions/cache@v5
        with:
          path: /var/cache/quorate-tools
          key: tools-${{ hashFiles('scripts/install/*', 'test/integration/upgrade/releases.ts') }}
      - run: .ci/run --forbid-skips
