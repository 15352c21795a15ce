#!/usr/bin/env bash
# Builds actionlint, which checks the workflows in .github/, into .reference/actionlint/.
# Needs Go and its module proxy. On failure it prints the reason and exits with 1; the test is then skipped by name.
set -euo pipefail
dir=$(cd "$(dirname "$0")/../.." && pwd)/.reference/actionlint
version=v1.7.12
if [ ! -x "$dir/actionlint" ]; then
  command -v go >/dev/null || { echo "actionlint: Go is missing" >&2; exit 1; }
  GOBIN=$dir go install "github.com/rhysd/actionlint/cmd/actionlint@$version" ||
    { echo "actionlint: go install failed" >&2; exit 1; }
fi
echo "actionlint $("$dir/actionlint" -version | sed -n 1p)"
