#!/usr/bin/env bash
# Prints answers of etcd's store of accounts about random users and roles, and lists sorted by Go.
#   src/auth/testdata/etcd-answers.sh RELEASE HISTORIES
#   src/auth/testdata/etcd-answers.sh 3.7.1 6 > src/auth/testdata/etcd-answers.txt
set -euo pipefail
source=$(cd "$(dirname "$0")" && pwd)/etcd-answers.go
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cp "$source" "$folder/main.go"
cd "$folder"
export GOFLAGS=-mod=mod
go mod init answers
go get "go.etcd.io/etcd/server/v3@v$1"
go run . "$2"
