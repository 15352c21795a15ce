#!/usr/bin/env bash
# Installs the root file system of a small Debian machine with systemd into .reference/debian-machine/. The suite hosts
# boots it. Debian's package of etcd is not installed there, but lies ready as /opt/etcd-server.deb.
# Needs root, and debootstrap. The release and the mirror are those of this machine.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)/.reference
[ ! -d "$root/debian-machine" ] || exit 0
command -v debootstrap >/dev/null || { echo "debian-machine: debootstrap is missing (apt-get install debootstrap)" >&2; exit 1; }

. /etc/os-release
mirror=$(apt-get indextargets --format '$(REPO_URI)' "Codename: $VERSION_CODENAME" 'Created-By: Packages' | sed -n 1p)
[ -n "$mirror" ] || { echo "debian-machine: no Debian source in apt's configuration" >&2; exit 1; }
mkdir -p "$root"
work=$(mktemp -d "$root/debian-machine.XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT

# debootstrap mounts /proc and /sys; in its own namespace they go away with it.
unshare --mount debootstrap --variant=minbase --include=systemd-sysv,dbus,libstdc++6,adduser,curl,iproute2,procps \
  "$VERSION_CODENAME" "$work/new" "$mirror" >"$work/log" 2>&1 || { tail -n 5 "$work/log" >&2; exit 1; }
(cd "$work" && apt-get -qq -o APT::Sandbox::User=root download etcd-server)
mv "$work"/etcd-server_*.deb "$work/new/opt/etcd-server.deb"

# The machines share neither an identity nor this machine's name server, and start no maintenance during a test.
: >"$work/new/etc/machine-id"
: >"$work/new/etc/resolv.conf"
rm -rf "$work/new"/var/lib/dbus/machine-id "$work/new"/var/cache/apt/archives/*.deb "$work/new"/etc/systemd/system/timers.target.wants
mv "$work/new" "$root/debian-machine"
