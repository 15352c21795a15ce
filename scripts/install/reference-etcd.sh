#!/usr/bin/env bash
# Installs real etcd, etcdctl and etcdutl (from 3.5 on) into .reference/VERSION/.
#   scripts/install/reference-etcd.sh [3.4|3.5.16|3.5|3.6|3.7]...      default: all
# 3.4 and 3.5 are Debian's packages, fetched from other suites without changing the machine's apt configuration.
# 3.5.16, that of Debian 13, lacks later repairs that matter to a migration (docs/operating/migration.md).
# 3.6 and 3.7 are built by Go from its module proxy, and replace an older patch release.
# On failure it prints the reason and exits with 1; suites that compare with etcd are then skipped.
set -euo pipefail
scripts=$(cd "$(dirname "$0")" && pwd)
root=$scripts/../../.reference
. "$scripts/debian.sh"
declare -A suite_of=([3.5]=sid [3.5.16]=trixie [3.4]=bookworm)
declare -A module_of=([3.6]=v3.6.18 [3.7]=v3.7.5)

version_of() { "$1/etcd" --version | sed -n 's/^etcd Version: //p'; }

# Succeeds if the directory has the programs, and not of a release before the module's, where one is given.
is_current() {
  local dir=$1 wanted=${2#v}
  [ -x "$dir/etcd" ] && [ -x "$dir/etcdctl" ] || return 1
  printf '%s\n' "$wanted" "$(version_of "$dir")" | sort --check=quiet --version-sort
}

fetch() {
  local version=$1 suite=${suite_of[$1]:-} dir=$root/$1 work
  if is_current "$dir" "${module_of[$version]:-}"; then "$dir/etcd" --version | sed -n 1p; return; fi
  work=$(mktemp -d)
  if [ -n "${module_of[$version]:-}" ]; then build "$version" "${module_of[$version]}" "$dir" "$work"; return; fi
  debian_apt "$work" "$suite" || { echo "reference-etcd: cannot fetch the package lists" >&2; return 1; }
  (cd "$work" && "${apt[@]}" download etcd-server etcd-client)
  for deb in "$work"/*.deb; do dpkg -x "$deb" "$work/root"; done
  # Tests of one patch release expect its faults, so another one must not take its name.
  if [[ $version = *.*.* ]] && [ "$(version_of "$work/root/usr/bin")" != "$version" ]; then
    echo "reference-etcd: Debian's $suite no longer has etcd $version" >&2
    return 1
  fi
  mkdir -p "$dir"
  for binary in etcd etcdctl etcdutl; do
    if [ -f "$work/root/usr/bin/$binary" ]; then install -m 755 "$work/root/usr/bin/$binary" "$dir/$binary"; fi
  done
  rm -rf "$work"
  "$dir/etcd" --version | sed -n 1p
}

# A temporary module requires all three, since `go install` refuses modules with replacements.
build() {
  local version=$1 module=$2 dir=$3 work=$4 name
  command -v go >/dev/null || { echo "reference-etcd: Go is missing, which builds etcd $version" >&2; return 1; }
  mkdir -p "$dir"
  (
    cd "$work"
    export GOFLAGS=-mod=mod
    go mod init reference
    go get "go.etcd.io/etcd/server/v3@$module" "go.etcd.io/etcd/etcdctl/v3@$module" "go.etcd.io/etcd/etcdutl/v3@$module"
    # The tables for debuggers take much time to compile and link. The standard library keeps its default flags, or
    # every other Go program would compile it again.
    flags=(-gcflags=all=-dwarf=false -gcflags=std= -ldflags=-w)
    for name in etcdutl etcdctl server; do go build "${flags[@]}" -o "$work/$name" "go.etcd.io/etcd/$name/v3"; done
  ) || { echo "reference-etcd: building etcd $version failed" >&2; return 1; }
  mv "$work/etcdctl" "$work/etcdutl" "$dir"
  mv "$work/server" "$dir/etcd"
  rm -rf "$work"
  "$dir/etcd" --version | sed -n 1p
}

[ $# -gt 0 ] || set -- 3.5 3.5.16 3.4 3.6 3.7
if [ $# -eq 1 ]; then fetch "$1"; exit; fi
# Each version has a process of its own, so that a failure stops no other.
status=0
for version in "$@"; do "$scripts/reference-etcd.sh" "$version" || status=1; done
exit "$status"
