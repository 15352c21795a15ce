#!/usr/bin/env bash
# Installs releases of the libraries that etcd's clients are built on, each into .reference/NAME-VERSION/.
#   scripts/install/grpc-clients.sh [grpcio|grpc-js|clientv3]...      default: all
# They need Python with venv and pip, npm and Go. The newest grpc-js is a dependency of this package.
# On failure it prints the reason and exits with 1; the tests of that library are then skipped.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)

# Each of these three installs the release $1 into the current directory.
grpcio() {
  "${python:-python3}" -m venv --without-pip .
  python3 -m pip --python bin/python --quiet --disable-pip-version-check \
    install --only-binary :all: --no-compile "grpcio==$1"
}

grpc-js() {
  echo '{ "private": true }' >package.json
  npm install --ignore-scripts --no-package-lock --no-audit --no-fund --silent "@grpc/grpc-js@$1"
}

# The test builds its program in this module. The first build adds the dependencies, and fills Go's cache.
clientv3() {
  go mod init clients
  go get "go.etcd.io/etcd/client/v3@v$1"
  go build -mod=mod -o /dev/null "$root/test/compat/clients/endurance/client.go"
}

# The file `release` is written last, so an interrupted installation is repeated.
pin() {
  local name=$1 version=$2 release=$3
  local dir=$root/.reference/$name-$version
  if [ "$(cat "$dir/release" 2>/dev/null)" != "$release" ]; then
    rm -rf "$dir" && mkdir -p "$dir"
    (cd "$dir"; "$name" "$release")
    echo "$release" >"$dir/release"
  fi
  echo "$name $release"
}

[ $# -gt 0 ] || set -- grpcio grpc-js clientv3
for name in "$@"; do
  case $name in
    # grpcio 1.70 has no build for the newest Python, so it runs on Debian's.
    grpcio) pin grpcio newest 1.86.1; python=/usr/bin/python3 pin grpcio 1.70 1.70.0 ;;
    grpc-js) pin grpc-js 1.8 1.8.22; pin grpc-js 1.13 1.13.7 ;;
    clientv3) pin clientv3 3.7 3.7.5; pin clientv3 3.5 3.5.37 ;;
    *) echo "usage: scripts/install/grpc-clients.sh [grpcio|grpc-js|clientv3]..." >&2; exit 2 ;;
  esac
done
