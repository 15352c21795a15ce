#!/bin/sh
# Makes images of this machine's own files that stand in for the Dockerfile's base images where those cannot be pulled:
#   Node.js' image   Node.js with npm, a shell and the programs that the Dockerfile runs, with the libraries that these link
#   Debian's image   the same without Node.js, npm and libatomic, which Debian's slim image does not have
#   base-image.sh NODE DOCKERFILE   NODE is the path of Node.js; the engine is the one that `docker` talks to
set -eu
node=$1
dockerfile=$2
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT

for directory in usr/bin usr/sbin usr/lib usr/lib64 usr/local/bin usr/local/etc usr/local/lib/node_modules \
  etc/ssl/certs home opt root tmp var/lib; do mkdir -p "$root/$directory"; done
chmod 1777 "$root/tmp"
for directory in bin sbin lib lib64; do ln -s "usr/$directory" "$root/$directory"; done

cp -L "$node" "$root/usr/local/bin/node"
echo "stands for the licence of Node.js" >"$root/usr/local/LICENSE"
npm=$(dirname "$(dirname "$(readlink -f "$(command -v npm)")")")
cp -R "$npm" "$root/usr/local/lib/node_modules/npm"
ln -s ../lib/node_modules/npm/bin/npm-cli.js "$root/usr/local/bin/npm"

set -- "$node"
for program in sh env cat chmod chown cp date dirname id install ln ls mkdir mv readlink rm rmdir sleep tail tar gzip \
  groupadd nologin useradd; do
  path=$(PATH="$PATH:/usr/sbin:/sbin" command -v "$program")
  cp -L "$path" "$root$path"
  set -- "$@" "$path"
done
# Addons may link every library of the C library's package, not only those that the programs link.
c_library=$(dirname "$(ldd "$node" | awk '/libc\.so/ { print $3 }')")
{ ldd "$@"; ls "$c_library"/libdl.so.* "$c_library"/libpthread.so.* "$c_library"/librt.so.*; } |
  grep -o '/[^ ]*\.so[^ ]*' | sed 's/:$//' | sort -u | while read -r library; do
  # The image has no configuration of the dynamic linker, which would find those of a newer compiler, for example.
  case $library in
    /lib* | /usr/lib*) directory=$(dirname "$library") ;;
    *) directory=$c_library ;;
  esac
  mkdir -p "$root$directory"
  cp -L "$library" "$root$directory"
done

for file in login.defs nsswitch.conf ssl/certs/ca-certificates.crt; do
  if [ -f "/etc/$file" ]; then cp -L "/etc/$file" "$root/etc/$file"; fi
done
echo 'root:x:0:0:root:/root:/bin/sh' >"$root/etc/passwd"
echo 'root:x:0:' >"$root/etc/group"
# npm in the image trusts the authorities that this machine trusts.
if [ -f "$root/etc/ssl/certs/ca-certificates.crt" ]; then
  echo 'cafile=/etc/ssl/certs/ca-certificates.crt' >"$root/usr/local/etc/npmrc"
fi

# import ARGUMENT PATH: makes the default image of a build argument.
import() {
  tar -C "$root" -c "$2" | docker import --change 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin' - "$(sed -n "s/^ARG $1=//p" "$dockerfile")"
}
import NODE_IMAGE .
rm -rf "$root"/usr/local/bin/* "$root/usr/local/lib/node_modules" "$root"/usr/lib/*/libatomic.so*
import SYSTEM_IMAGE .
