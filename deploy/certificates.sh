#!/bin/sh
# Runs `quorate cert create` with the command line and the file names of releases up to 0.3.0.
#
#   deploy/certificates.sh [DIRECTORY [MEMBER[=NAME,...]]...]
#   deploy/certificates.sh pki node1=10.0.0.11,node1.example node2=10.0.0.12
#
# Default: deploy/certificates with the members tls1, tls2 and tls3 of docker-compose.yml. It needs a build of this
# repository, or else `quorate` in PATH.
#
#   DIRECTORY/ca.crt ca.key                  the CA; no member needs its key
#   DIRECTORY/client.crt client.key          for clients
#   DIRECTORY/MEMBER/ca.crt server.* peer.*  all that this member needs; MEMBER is their common name, and a host
set -eu
umask 077
directory=${1:-$(dirname "$0")/certificates}
[ $# -eq 0 ] || shift
[ $# -gt 0 ] || set -- tls1 tls2 tls3
for member; do
  shift
  name=${member%%=*}
  case $member in *=?*) set -- "$@" "$member,$name" ;; *) set -- "$@" "$name" ;; esac
done
mkdir -p -- "$directory"
if [ -z "$(ls -A -- "$directory")" ]; then
  before=$(ls -ldL -- "$directory")
  if ! chmod -- 700 "$directory"; then
    echo "Error: cannot close $directory to other users. If it is not yours, name a new directory" >&2
    exit 1
  fi
  case $before in
    d???--[-S]--[-T]*) ;;
    *) echo "Closed $directory to other users (mode 700). Mount only a member's own directory into its container" ;;
  esac
fi
quorate=$(dirname "$0")/../bin/quorate.js
[ -d "$(dirname "$0")/../bundle" ] || quorate=quorate
"$quorate" cert create --dir="$directory" --no-settings --client=client -- "$@"
# Containers run as another user. The parent directory must keep out the other users of this machine.
case $(ls -ldL -- "$directory") in
  d?????[-S]??[-T]*) ;;
  *)
    echo "Error: other users can enter $directory, so the keys were not made readable for containers." \
      "Run chmod 700 on it, and then this script again. If it is not yours, name a new directory" >&2
    exit 1
    ;;
esac
for member; do
  chmod -- 755 "$directory/${member%%=*}"
  chmod -- 644 "$directory/${member%%=*}"/*
done
