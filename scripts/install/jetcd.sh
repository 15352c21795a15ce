#!/usr/bin/env bash
# Installs jetcd, etcd's client for Java, with its dependencies into .reference/jetcd/. Needs Maven.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)/.reference
[ ! -d "$root/jetcd" ] || exit 0
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cat >"$work/pom.xml" <<'END'
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>tests</groupId><artifactId>jetcd</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>io.etcd</groupId><artifactId>jetcd-core</artifactId><version>0.8.7</version></dependency>
  </dependencies>
</project>
END
mvn --quiet --batch-mode --file "$work/pom.xml" dependency:copy-dependencies -DoutputDirectory="$work/jetcd"
mkdir -p "$root" && mv "$work/jetcd" "$root/jetcd"
