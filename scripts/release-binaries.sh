#!/usr/bin/env bash
# Usage: release-binaries.sh DIRECTORY ARCH
# Builds xpd, pgctl and xpd-engine for the Debian packages and the container images. -s -w omits the symbol table and debug data,
# which stack traces and --version do not need.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
umask 022

readonly dir=${1:?name a directory}
export GOOS=linux GOARCH=${2:?name an architecture}
mkdir -p "$dir"
CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o "$dir/" ./cmd/...

# The engine is linked dynamically, because DuckDB is too large for a static link with the C library on arm64.
prefix=""
declare -A cross=([amd64]=x86_64-linux-gnu- [arm64]=aarch64-linux-gnu-)
[[ $GOARCH == "$(go env GOHOSTARCH)" ]] || prefix=${cross[$GOARCH]:?DuckDB has no library for $GOARCH}
CGO_ENABLED=1 CC=${prefix}gcc CXX=${prefix}g++ go build -trimpath -o "$dir/" \
  -ldflags '-s -w -extldflags "-Wl,--wrap=fmod,--wrap=fmodf packaging/deb/fmod.c -lm"' ./cmd/xpd-engine
