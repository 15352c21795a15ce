#!/usr/bin/env bash
# Installs the process manager PM2 from npm into .reference/pm2/. A test runs the workers of a service under it.
# On failure it prints the reason and exits with 1; that test is then skipped.
set -euo pipefail
version=7.1.5
dir=$(cd "$(dirname "$0")/../.." && pwd)/.reference/pm2
if [ ! -x "$dir/pm2" ]; then
  mkdir -p "$dir"
  echo '{ "private": true }' >"$dir/package.json"
  npm install --prefix "$dir" --ignore-scripts --no-save --no-audit --no-fund --silent "pm2@$version" ||
    { echo "pm2: npm install failed" >&2; exit 1; }
  ln -sf node_modules/pm2/bin/pm2 "$dir/pm2"
fi
# Not `pm2 --version`, which would start a daemon.
echo "pm2 $(node -p "require('$dir/node_modules/pm2/package.json').version")"
