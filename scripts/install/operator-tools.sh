#!/usr/bin/env bash
# Installs programs that operators run with etcd into .reference/:
#   prometheus       the server
#   promtool         its tool that tests alert rules
#   patroni          the Python package; it needs Debian's python3-etcd, python3-psycopg2 and others, and PostgreSQL
#   patroni-4        a current release of it, from PyPI
#   docker-registry  a registry of images and charts
#   docker-buildx    Docker's plugin that gives images of several architectures one name; Debian has it from trixie on
#   haproxy          a reverse proxy, with the libraries that a base system lacks
#   ceph-programs    Ceph's S3 gateway, with a monitor and a storage daemon, for the witness
#   mixin            etcd's own alert rules and dashboard (contrib/mixin of its source) as alerts.json and dashboard.json
# Most are unpacked from Debian's packages, since an installation would start services.
#   scripts/install/operator-tools.sh [NAME]...      default: all
# Exits at the first failure; suites that need the tool are then skipped.
set -euo pipefail
scripts=$(cd "$(dirname "$0")" && pwd)
root=$scripts/../../.reference
. "$scripts/debian.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Unpacks a package of this machine's own release into $work/PACKAGE.
unpack() {
  [ ! -d "$work/$1" ] || return 0
  (cd "$work" && apt-get -qq -o APT::Sandbox::User=root download "$1")
  dpkg -x "$work/$1"_*.deb "$work/$1"
}

fetch() {
  local dir=$root/$1
  [ ! -d "$dir" ] || return 0
  case $1 in
    prometheus | promtool)
      unpack prometheus
      mkdir -p "$work/new" && cp "$work/prometheus/usr/bin/$1" "$work/new/"
      ;;
    docker-registry)
      unpack "$1"
      mkdir -p "$work/new" && cp "$work/$1/usr/bin/$1" "$work/new/"
      ;;
    docker-buildx)
      local apt
      debian_apt "$work/trixie" trixie
      (cd "$work" && "${apt[@]}" download "$1")
      dpkg -x "$work/$1"_*.deb "$work/$1"
      mkdir -p "$work/new" && cp "$work/$1/usr/libexec/docker/cli-plugins/$1" "$work/new/"
      ;;
    haproxy)
      unpack haproxy
      mkdir -p "$work/new/lib" && cp "$work/haproxy/usr/sbin/haproxy" "$work/new/lib/"
      local library
      for library in $(apt-cache depends --recurse --important haproxy | grep -E '^lib(lua|opentracing|jemalloc)'); do
        unpack "$library"
        cp -P "$work/$library"/usr/lib/*/*.so.* "$work/new/lib/"
      done
      printf '%s\n' '#!/bin/sh' 'lib=$(dirname "$0")/lib' 'LD_LIBRARY_PATH=$lib exec "$lib/haproxy" "$@"' >"$work/new/haproxy"
      chmod +x "$work/new/haproxy"
      "$work/new/haproxy" -v >/dev/null
      ;;
    ceph-programs)
      local package missing
      missing=$(apt-get --simulate --no-install-recommends install radosgw ceph-mon ceph-osd | awk '/^Inst (lib|python3-)[^ ]* \(/ { print $2 }')
      mkdir -p "$work/new/root" "$work/ceph"
      (cd "$work/ceph" && apt-get -qq -o APT::Sandbox::User=root download radosgw ceph-{mon,osd,base,common} $missing)
      for package in "$work"/ceph/*.deb; do dpkg -x "$package" "$work/new/root"; done
      # `ceph-programs PROGRAM ARGUMENT...` runs one of the programs. Ceph loads further libraries by the paths in these options.
      cat >"$work/new/$1" <<'SCRIPT'
#!/bin/sh
root=$(dirname "$0")/root program=$1
shift
lib=$(echo "$root"/usr/lib/*-linux-gnu)
export LD_LIBRARY_PATH="$lib:$lib/ceph:$root/lib/${lib##*/}:$root/usr/lib"
export PYTHONPATH=$root/usr/lib/python3/dist-packages
export CEPH_ARGS="--plugin-dir=$lib/ceph --erasure-code-dir=$lib/ceph/erasure-code --osd-class-dir=$lib/rados-classes"
exec "$root/usr/bin/$program" "$@"
SCRIPT
      chmod +x "$work/new/$1"
      "$work/new/$1" radosgw --version >/dev/null
      ;;
    patroni)
      unpack patroni
      mkdir -p "$work/new" && cp -r "$work/patroni/usr/lib/python3/dist-packages/patroni" "$work/new/"
      ;;
    patroni-4)
      python3 -m pip --quiet --disable-pip-version-check install --no-deps --target "$work/new" patroni==4.1.6
      ;;
    mixin)
      unpack jsonnet
      local apt mixin
      debian_apt "$work/sources" sid deb-src
      (cd "$work" && "${apt[@]}" source --download-only etcd)
      tar -C "$work" -xf "$work"/etcd_*.orig.tar.* --wildcards '*/contrib/mixin/*'
      mixin=$(ls -d "$work"/*/contrib/mixin)
      mkdir -p "$work/new"
      "$work/jsonnet/usr/bin/jsonnet" -J "$mixin" -e "(import 'mixin.libsonnet').prometheusAlerts" >"$work/new/alerts.json"
      "$work/jsonnet/usr/bin/jsonnet" -J "$mixin" -e "(import 'mixin.libsonnet').grafanaDashboards['etcd.json']" >"$work/new/dashboard.json"
      ;;
    *) echo "operator-tools: unknown tool $1" >&2; return 1 ;;
  esac
  mkdir -p "$root" && mv "$work/new" "$dir"
}

[ $# -gt 0 ] || set -- prometheus promtool patroni patroni-4 docker-registry docker-buildx haproxy ceph-programs mixin
command -v apt-get >/dev/null || { echo "operator-tools: apt-get is missing" >&2; exit 1; }
for tool in "$@"; do fetch "$tool"; done
