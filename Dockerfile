# docker build -t quorate .
#
# To take the same base images from another registry:
#   docker build --build-arg NODE_IMAGE=registry.example/node:26-bookworm-slim ...
#
# It needs Node.js 26.9 or later. If the build says so, an earlier image is cached: add --pull.
ARG NODE_IMAGE=node:26-bookworm-slim
ARG SYSTEM_IMAGE=debian:bookworm-slim

# Installs the package in /opt/quorate, laid out like /usr/local: commands in bin/, and in lib/node_modules/ the package
# with the dependencies of package-lock.json.
FROM ${NODE_IMAGE} AS build
WORKDIR /src
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
# The context has no .git: --build-arg QUORATE_COMMIT=$(git rev-parse HEAD) names the commit for `quorate version`.
ARG QUORATE_COMMIT
RUN mkdir -p /opt/quorate/lib/node_modules/quorate \
  && tar -xzf "$(npm pack --silent --ignore-scripts=false | tail -n 1)" -C /opt/quorate/lib/node_modules/quorate --strip-components=1
WORKDIR /opt/quorate/lib/node_modules/quorate
RUN cp /src/package-lock.json . \
  && npm ci --omit=dev --ignore-scripts --no-audit --no-fund \
  && npm rebuild --global --prefix /opt/quorate --ignore-scripts quorate \
  && ln -s quorate /opt/quorate/bin/etcdctl \
  && ln -s quorate /opt/quorate/bin/etcdutl
# Node.js links libatomic (Debian's libatomic1), which its image has and the system's lacks.
# The licence keeps the directory from being empty: after a COPY that changes nothing, Docker's legacy builder can fail.
RUN install -D -m 0644 /usr/local/LICENSE /opt/system/usr/local/share/doc/node/LICENSE \
  && for file in /usr/lib/*/libatomic.so.1; do [ ! -e "$file" ] || install -D -m 0644 "$file" "/opt/system$file"; done

# Debian, Node.js without its package manager, and the package, which includes NOTICE and the SBOM.
FROM ${SYSTEM_IMAGE}
COPY --from=build /opt/system /
COPY --from=build /usr/local/bin/node /usr/local/bin/node
COPY --from=build /opt/quorate /usr/local
# Compiled code beside the scripts serves every user from the first start on, also on a read-only file system.
RUN XDG_CACHE_HOME=/tmp etcd --version \
  && XDG_CACHE_HOME=/tmp etcdctl version \
  && install -m 0644 /tmp/quorate/*.code /usr/local/lib/node_modules/quorate/bundle \
  && rm -r /tmp/quorate
# Subcommands keep compiled code in the user's home.
# A new named volume gets the owner and mode of the directory that it covers. The last line has the paths at which
# files for other images of etcd mount one. The group root serves those that name another user, such as Bitnami's 1001.
RUN groupadd --gid 1000 etcd \
  && useradd --uid 1000 --gid etcd --create-home --shell /usr/sbin/nologin etcd \
  && install --directory --owner=etcd --group=etcd --mode=0700 /home/etcd/.cache \
  && install --directory --owner=etcd --group=etcd --mode=0700 /var/lib/etcd \
  && install --directory --owner=etcd --group=root --mode=0775 /bitnami/etcd /data /data.etcd /etcd /etcd-data
USER 1000:1000
WORKDIR /var/lib/etcd
VOLUME /var/lib/etcd
EXPOSE 2379 2380
# The empty flag checks this member even where ETCDCTL_ENDPOINTS names others.
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s --retries=3 CMD ["quorate", "health", "--endpoints="]
# No entry point, as in etcd's own image: `docker run quorate etcd --name a` works in both.
CMD ["etcd"]
