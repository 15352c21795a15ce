#!/usr/bin/env bash
# Installs moto, an S3-compatible server, into .reference/moto_server/.
# Needs Python with venv and its package index. On failure it prints the reason and exits with 1.
set -euo pipefail
# The installation records its path, which must outlast this clone if .reference is a link.
dir=$(realpath -m "$(dirname "$0")/../../.reference/moto_server")
version=5.2.7
if [ -x "$dir/moto_server" ]; then echo "moto $version"; exit 0; fi
command -v python3 >/dev/null || { echo "moto: Python is missing" >&2; exit 1; }
mkdir -p "$dir"
python3 -m venv "$dir/venv" || { echo "moto: python3 -m venv failed" >&2; exit 1; }
# S3 uses few of the modules, and Python compiles those when it loads them.
"$dir/venv/bin/pip" install --no-compile --quiet --disable-pip-version-check "moto[server,s3]==$version" || { echo "moto: pip install failed" >&2; exit 1; }
ln -s venv/bin/moto_server "$dir/moto_server"
echo "moto $version"
