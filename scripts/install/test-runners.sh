#!/usr/bin/env bash
# Installs Vitest, Jest and webpack into .reference/test-runners. The manual's examples run with the first two; Vite and
# webpack bundle the client. On failure it prints the reason and exits with 1.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
dir=$root/.reference/test-runners
if [ ! -e "$dir/node_modules/.package-lock.json" ]; then
  mkdir -p "$dir"
  echo '{ "private": true }' >"$dir/package.json"
  npm install --prefix "$dir" --ignore-scripts --no-save --no-audit --no-fund --silent vitest@5 jest@30 webpack@5 ||
    { echo "test-runners: npm install failed" >&2; exit 1; }
fi
for name in vitest jest webpack; do echo "$name $(node -p "require('$dir/node_modules/$name/package.json').version")"; done
