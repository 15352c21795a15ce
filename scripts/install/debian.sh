# Sourced by scripts that take files out of Debian's packages without installing them.

# Sets `apt` to an apt-get for one suite of the machine's own Debian mirror. Its lists and cache go into
# DIRECTORY, so that the machine's configuration does not change.
#   debian_apt DIRECTORY SUITE [deb|deb-src]
debian_apt() {
  local directory=$1 suite=$2 kind=${3:-deb} uri keyring=/usr/share/keyrings/debian-archive-keyring.gpg signed=
  command -v apt-get >/dev/null || { echo "apt-get is missing" >&2; return 1; }
  uri=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 2>/dev/null | grep -E '/debian/?$' | head -n 1)
  [ -n "$uri" ] || { echo "no Debian source in apt's configuration" >&2; return 1; }
  [ -f "$keyring" ] && signed="signed-by=$keyring "
  mkdir -p "$directory/lists/partial" "$directory/cache/archives/partial" "$directory/parts"
  echo "$kind [${signed}arch=$(dpkg --print-architecture)] $uri $suite main" >"$directory/sources.list"
  apt=(apt-get -qq -o "Dir::Etc::sourcelist=$directory/sources.list" -o "Dir::Etc::sourceparts=$directory/parts"
    -o "Dir::State::Lists=$directory/lists" -o "Dir::Cache=$directory/cache" -o APT::Sandbox::User=root)
  "${apt[@]}" update
}
