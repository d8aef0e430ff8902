#!/usr/bin/env bash
# Builds the container images xpd:TAG and xpd-edge:TAG for this machine's architecture. TAG defaults to latest. BASE and PACKAGES
# are the arguments of packaging/container/Dockerfile. DOCKER names another builder, such as podman.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
umask 022

readonly context=bin/image docker=${DOCKER:-docker} tag=${TAG:-latest}
command -v "$docker" >/dev/null || {
  echo "image: $docker is missing: install Docker Engine, or set DOCKER=podman" >&2
  exit 1
}

scripts/release-binaries.sh "$context/bin" "$(go env GOHOSTARCH)"
install -m 755 packaging/container/entrypoint.sh ansible/roles/postgresql/files/debian-12-packages.sh "$context"
install -m 644 packaging/container/Dockerfile packaging/copyright.xpd-engine LICENSE "$context"
started=$(date +%s)
labels=(--label "org.opencontainers.image.version=$(<cmd/internal/version/number.txt)"
  --label "org.opencontainers.image.revision=$(git rev-parse HEAD 2>/dev/null || echo unknown)")
for image in xpd xpd-edge; do
  "$docker" build ${BASE:+--build-arg "BASE=$BASE"} ${PACKAGES:+--build-arg "PACKAGES=$PACKAGES"} --build-arg "BUILD_TIME=$started" \
    "${labels[@]}" --target "$image" --tag "$image:$tag" "$context"
done
echo "Built xpd:$tag and xpd-edge:$tag. docs/operations/containers.md shows how to run them."
