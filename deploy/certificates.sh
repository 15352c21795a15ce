#!/bin/sh
# Creates a CA and certificates for members and clients, with openssl.
#
#   deploy/certificates.sh [DIRECTORY [MEMBER[=NAME,...]]...]
#   deploy/certificates.sh pki node1=10.0.0.11,node1.example node2=10.0.0.12
#
# Default: deploy/certificates with the members tls1, tls2 and tls3 of docker-compose.yml. A certificate holds the
# member's name, the given DNS names and IP addresses, localhost and its addresses. A second run keeps the CA and the
# existing certificates, and adds the missing ones.
#
#   DIRECTORY/ca.crt ca.key                  the CA; no member needs its key
#   DIRECTORY/client.crt client.key          for clients
#   DIRECTORY/MEMBER/ca.crt server.* peer.*  all that this member needs
set -eu
umask 077
directory=${1:-$(dirname "$0")/certificates}
[ $# -eq 0 ] || shift
[ $# -gt 0 ] || set -- tls1 tls2 tls3
CA_DAYS=3650
DAYS=365

mkdir -p "$directory"
cd "$directory"
temporary=$(mktemp -d)
trap 'rm -rf "$temporary"' EXIT

new_key() { openssl ecparam -name prime256v1 -genkey -noout -out "$1"; }

# certificate PATH COMMON-NAME USAGES [ALTERNATIVE-NAMES]: writes PATH.key and PATH.crt.
certificate() {
  [ ! -f "$1.crt" ] || return 0
  new_key "$1.key"
  {
    echo 'basicConstraints=critical,CA:FALSE'
    echo 'keyUsage=critical,digitalSignature'
    echo "extendedKeyUsage=$3"
    if [ -n "${4:-}" ]; then echo "subjectAltName=$4"; fi
  } >"$temporary/extensions"
  openssl req -new -key "$1.key" -subj "/CN=$2" -out "$temporary/request"
  openssl x509 -req -in "$temporary/request" -CA ca.crt -CAkey ca.key -set_serial "0x$(openssl rand -hex 16)" \
    -days "$DAYS" -sha256 -extfile "$temporary/extensions" -out "$1.crt" 2>"$temporary/errors" ||
    { cat "$temporary/errors" >&2; exit 1; }
}

# alternative_names NAME...: prints the names in the syntax of openssl's configuration.
alternative_names() {
  for name in "$@" localhost 127.0.0.1 ::1; do
    case $name in
      *:* | *[0-9].[0-9]*.[0-9]*.[0-9]*) printf 'IP:%s,' "$name" ;;
      *) printf 'DNS:%s,' "$name" ;;
    esac
  done | sed 's/,$//'
}

if [ ! -f ca.crt ]; then
  new_key ca.key
  openssl req -x509 -new -key ca.key -subj '/CN=etcd-ca' -days "$CA_DAYS" -sha256 -out ca.crt
fi
certificate client client clientAuth
for member in "$@"; do
  name=${member%%=*}
  others=
  [ "$name" = "$member" ] || others=$(echo "${member#*=}" | tr ',' ' ')
  mkdir -p "$name"
  cp ca.crt "$name/ca.crt"
  # shellcheck disable=SC2086
  names=$(alternative_names "$name" $others)
  # etcd dials its own client port with the server certificate; members dial each other with the peer certificate.
  for role in server peer; do certificate "$name/$role" "$name" serverAuth,clientAuth "$names"; done
  # Containers run as another user. The parent directory keeps out the other users of this machine.
  chmod 755 "$name"
  chmod 644 "$name"/*
done
echo "$PWD: ca.crt, client.crt, client.key and the members $(printf '%s ' "$@" | sed 's/=[^ ]*//g')"
