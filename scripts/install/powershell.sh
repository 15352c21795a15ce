#!/usr/bin/env bash
# Installs conda-forge's PowerShell into .reference/pwsh/, for the test of completion. Debian has no package of it.
# Needs micromamba.
set -euo pipefail
directory=$(cd "$(dirname "$0")/../.." && pwd)/.reference/pwsh
[ ! -e "$directory/pwsh" ] || exit 0

# An interrupted installation has no link yet.
rm -rf "$directory"
micromamba create --yes --quiet --prefix "$directory" --override-channels --channel conda-forge powershell=7.6.6
"$directory/powershell/pwsh" -Version
ln -s powershell/pwsh "$directory/pwsh"
