#!/usr/bin/env bash
# Installs conda-forge's builds of Kubernetes programs, object stores and Compose into .reference/:
#   kube-apiserver, kube-controller-manager, kubectl   a control plane without nodes
#   helm             for the chart in deploy/helm
#   weed             SeaweedFS, for backups and the witness
#   weed-4.09        a release of it that lets two conditional writes both succeed
#   minio, rclone    for the witness: a store that honours conditional writes, and one that ignores them
#   docker-compose   Compose 2; Debian 12 has only Compose 1, which lacks --wait
#   kubernetes-node  for scripts/kubernetes-node: kubeadm, kubelet and the others, 600 MB
#   scripts/install/kubernetes.sh [NAME]...      default: all
# Needs micromamba. Exits at the first failure and prints the reason; suites that need the tool are then skipped.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)/.reference
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# fetch NAME PACKAGES PROGRAM...
fetch() {
  local name=$1 packages=$2 package
  shift 2
  [ ! -d "$root/$name" ] || return 0
  command -v micromamba >/dev/null || { echo "$name: micromamba is missing" >&2; return 1; }
  mkdir -p "$work/$name"
  for package in $packages; do # one at a time: they are independent
    micromamba create --yes --quiet --prefix "$work/env" --override-channels --channel conda-forge "$package" >&2 ||
      { echo "$name: micromamba create failed" >&2; return 1; }
    (cd "$work/env/bin" && for program in "$@"; do [ ! -e "$program" ] || cp "$program" "$work/$name/"; done)
    rm -rf "$work/env"
  done
  mkdir -p "$root" && mv "$work/$name" "$root/$name"
}

[ $# -gt 0 ] ||
  set -- kube-apiserver kube-controller-manager kubectl helm weed weed-4.09 minio rclone docker-compose kubernetes-node
for tool in "$@"; do
  case $tool in
    kube-apiserver | kube-controller-manager) fetch "$tool" kubernetes-server=1.34.3 "$tool" ;;
    kubectl) fetch "$tool" kubernetes-client=1.34.3 kubectl ;;
    helm) fetch "$tool" kubernetes-helm=4.2.0 helm ;;
    weed) fetch "$tool" seaweedfs=4.18 weed ;;
    weed-4.09)
      fetch "$tool" seaweedfs=4.09 weed
      ln -sf weed "$root/$tool/$tool" ;;
    minio) fetch "$tool" minio-server=2025.01.20.14.49.07 minio ;;
    rclone) fetch "$tool" rclone=1.73.3 rclone ;;
    docker-compose) fetch "$tool" docker-compose=2.40.1 docker-compose ;;
    kubernetes-node)
      fetch "$tool" "kubernetes=1.34.3 coredns=1.8.4" \
        kubeadm kubelet kubectl kube-apiserver kube-controller-manager kube-scheduler kube-proxy coredns ;;
    *) echo "kubernetes.sh: unknown tool $tool" >&2; exit 1 ;;
  esac
done
