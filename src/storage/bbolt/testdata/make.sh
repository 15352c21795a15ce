#!/usr/bin/env bash
# Makes etcd-<version>.db.gz with real etcd: one member with every kind of row, stopped by SIGTERM.
#   src/storage/bbolt/testdata/make.sh 3.4 3.5        (scripts/install/reference-etcd.sh gets them)
#   TOOLS=folder src/storage/bbolt/testdata/make.sh 3.7        with folder/3.7/etcd and folder/3.7/etcdctl
set -euo pipefail
cd "$(dirname "$0")"
tools=${TOOLS:-$(cd ../../../../.reference && pwd)}
export ETCDCTL_API=3
client=http://127.0.0.1:${CLIENT_PORT:-23790} peer=http://127.0.0.1:${PEER_PORT:-23800}

for version in "$@"; do
  folder=$(mktemp -d)
  "$tools/$version/etcd" --name m1 --data-dir "$folder/data" --listen-client-urls "$client" --advertise-client-urls "$client" \
    --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" --initial-cluster "m1=$peer" --logger zap \
    --log-level error --quota-backend-bytes 100000 --bcrypt-cost 4 &
  etcd=$!
  ctl() { "$tools/$version/etcdctl" --endpoints "$client" "$@" >/dev/null; }
  until ctl get ready 2>/dev/null; do sleep 0.1; done
  for i in $(seq 100 199); do ctl put "key/$i" "value $i of the first round"; done # revisions 2..101
  ctl del key/100 key/110                                                          # 102
  ctl compact 50
  "$tools/$version/etcdctl" --endpoints "$client" lease grant 3600 | awk '{ print $2 }' >"$folder/lease"
  ctl put --lease="$(cat "$folder/lease")" leased value # 103
  printf 'value("leased") = "value"\n\nput a 1\nput b 2\ndel key/150\n\n\n' | ctl txn # 104
  learner=$("$tools/$version/etcdctl" --endpoints "$client" member add m2 --learner --peer-urls http://127.0.0.1:1 |
    sed -n 's/^Member *\([0-9a-f]*\) added.*/\1/p')
  ctl member remove "$learner"
  ctl role add reader
  ctl role grant-permission reader read key/ key0
  ctl role grant-permission reader readwrite a
  ctl user add root:secret
  ctl user add ann:secret
  ctl user grant-role root root 2>/dev/null || { ctl role add root && ctl user grant-role root root; }
  ctl user grant-role ann reader
  head -c 90000 /dev/zero | tr '\0' x | ctl put too-large 2>/dev/null || true # raises NOSPACE
  ctl auth enable
  [ "$version" \< 3.6 ] || sleep 10 # until the storage version is written
  kill "$etcd"
  wait "$etcd" || true
  gzip -9 -n -c "$folder/data/member/snap/db" >"etcd-$version.db.gz"
  rm -r "$folder"
done
