#!/usr/bin/env bash
# Installs conda-forge's PowerShell into .reference/pwsh/, for the test of completion. Debian has no package of it.
# Needs micromamba.
set -euo pipefail
# The installation records its path, which must outlast this clone if .reference is a link.
directory=$(realpath -m "$(dirname "$0")/../../.reference/pwsh")
[ ! -e "$directory/pwsh" ] || exit 0

# An interrupted installation has no link yet.
rm -rf "$directory"
micromamba create --yes --quiet --prefix "$directory" --override-channels --channel conda-forge powershell=7.6.6
"$directory/powershell/pwsh" -Version
ln -s powershell/pwsh "$directory/pwsh"
