#!/usr/bin/env bash
# Usage: package.sh [VERSION]
# Builds the Debian packages xpd and xpd-edge for each architecture in ARCHS, in the directory BIN (default bin/). NFPM is the path of
# the nfpm binary. The build is reproducible: the same commit gives the same bytes.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
umask 022

commit_time() { git log -1 --date=format-local:"$1" --format=%cd; }

# The default version is the commit's tag. An untagged commit gets a version that is lower than any tag and increases with every
# commit.
version=${1:-$(git describe --tags --exact-match --match 'v[0-9]*' 2>/dev/null || true)}
version=${version#v}
export VERSION=${version:-0~$(TZ=UTC commit_time %Y%m%d%H%M%S).$(git rev-parse --short HEAD)}
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH

export BIN=${BIN:-bin}

# The completion command prints the same scripts, but a binary for another architecture cannot run here.
mkdir -p "$BIN/completion"
for program in xpd pgctl; do
  for shell in bash zsh fish; do
    sed "s/PROGRAM/$program/g" "cmd/internal/completion/script.$shell" >"$BIN/completion/$program.$shell"
  done
done

for ARCH in ${ARCHS:-amd64 arm64}; do
  export ARCH
  mkdir -p "$BIN/$ARCH"
  # -s -w omits the symbol table and debug data. Stack traces and --version do not need them.
  CGO_ENABLED=0 GOOS=linux GOARCH=$ARCH go build -trimpath -ldflags '-s -w' -o "$BIN/$ARCH/" ./cmd/...
  "${NFPM:?}" package --config packaging/nfpm.yaml --packager deb --target "$BIN/xpd_${VERSION}_$ARCH.deb"
  "$NFPM" package --config packaging/edge/nfpm.yaml --packager deb --target "$BIN/xpd-edge_${VERSION}_$ARCH.deb"
done
