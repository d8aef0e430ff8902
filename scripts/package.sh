#!/usr/bin/env bash
# Usage: package.sh [VERSION]
# Builds the Debian packages xpd and xpd-edge for each architecture in ARCHS, in the directory BIN (default bin/). NFPM is the path of
# the nfpm binary. COMPRESSION replaces xz, which is slow. The build is reproducible: the same commit and compilers give the same bytes.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
umask 022

commit_time() { git log -1 --date=format-local:"$1" --format=%cd; }

# The default version is RELEASE+TIME.COUNT.gCOMMIT, which increases with every commit. COUNT is the number of commits. It orders
# commits of the same second, which a rebase creates. COUNT alone would be too low in a shallow clone.
release=$(<cmd/internal/version/number.txt)
default=$release+$(TZ=UTC commit_time %Y%m%d%H%M%S).$(git rev-list --count HEAD).g$(git rev-parse --short HEAD)

# The argument or the commit's tag replaces the default. The release's own tag does not, because dpkg sorts the bare release number
# below the release's other builds.
tag=$(git describe --tags --exact-match --match 'v[0-9]*' --exclude "v$release" 2>/dev/null || true)
version=${1:-${tag:-$default}}
export VERSION=${version#v}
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

# write_package NAME CONFIG writes one package.
write_package() {
  sed "s/compression: xz/compression: ${COMPRESSION:-xz}/" "$2" |
    "${NFPM:?}" package --config - --packager deb --target "$BIN/${1}_${VERSION}_$ARCH.deb"
}

for ARCH in ${ARCHS:-amd64 arm64}; do
  export ARCH
  scripts/release-binaries.sh "$BIN/$ARCH" "$ARCH"
  # LIBC is the version of the C library that the engine needs.
  LIBC=$(readelf --version-info "$BIN/$ARCH/xpd-engine" | grep -oP 'GLIBC_\K[0-9.]+' | sort -V | tail -n 1)
  export LIBC
  write_package xpd packaging/nfpm.yaml
  write_package xpd-edge packaging/edge/nfpm.yaml
done
