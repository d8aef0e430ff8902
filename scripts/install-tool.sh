#!/usr/bin/env bash
# Usage: install-tool.sh DIR PACKAGE VERSION
# Ensures that DIR contains the Go program PACKAGE at exactly VERSION, built with the current Go version. The Go version matters
# because a linter rejects code that is newer than the Go that built the linter.
set -euo pipefail

dir=$1 package=$2 version=$3
have=$(go version -m "$dir/${package##*/}" 2>/dev/null |
  awk 'NR == 1 { go = $NF } $1 == "mod" { print $3, go; exit }') || have=
[[ $have != "$version $(go env GOVERSION)" ]] || exit 0

echo "install-tool: building ${package##*/} $version (takes a few minutes the first time)"
# Without cgo, a tool shares the compiled standard library with xpd, and runs in any Debian chroot.
CGO_ENABLED=0 GOBIN=$dir go install "$package@$version"
