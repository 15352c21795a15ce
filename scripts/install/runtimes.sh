#!/usr/bin/env bash
# Installs Bun, Deno, pnpm or Yarn from its official npm package into .reference/NAME/. The suite package runs the
# client with the first two, and installs the packages with the others.
#   scripts/install/runtimes.sh bun
# On failure it prints the reason and exits with 1; those tests are then skipped.
set -euo pipefail
name=${1:?usage: scripts/install/runtimes.sh bun|deno|pnpm|yarn}
package=$name file=$name
case $name in
  bun) version=1.5.0 ;;
  deno) version=2.9.10 ;;
  pnpm) version=12.31.0 ;;
  yarn) version=4.19.0 package=@yarnpkg/cli-dist file=yarn.js ;;
  *) echo "runtimes: $name is not one of bun, deno, pnpm and yarn" >&2; exit 1 ;;
esac
dir=$(cd "$(dirname "$0")/../.." && pwd)/.reference/$name
if [ ! -x "$dir/$name" ]; then
  mkdir -p "$dir"
  echo '{ "private": true }' >"$dir/package.json"
  npm install --prefix "$dir" --ignore-scripts --no-save --no-audit --no-fund --silent "$package@$version" ||
    { echo "$name: npm install failed" >&2; exit 1; }
  # The program is in a scoped package. Some of those may be for other CPUs or C libraries.
  while read -r program; do
    if "$program" --version >/dev/null 2>&1; then
      ln -sf "${program#"$dir"/}" "$dir/$name"
      break
    fi
  done < <(find "$dir"/node_modules/@* -type f -name "$file" | sort)
  [ -x "$dir/$name" ] || { echo "$name: no program for $(uname -sm)" >&2; exit 1; }
fi
"$dir/$name" --version
