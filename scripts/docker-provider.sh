#!/usr/bin/env bash
# Usage: docker-provider.sh MIRROR
# Builds Terraform's Docker provider from its Go module into the directory MIRROR. Terraform installs the provider from that
# directory, so no provider registry is needed.
set -euo pipefail

readonly module=github.com/kreuzwerker/terraform-provider-docker
readonly commit=v0.0.0-20260916201441-96d331c98ff4 # go install rejects this module, because its go.mod declares a different path
readonly version=4.6.0 # the last release before this commit
mirror=$1/registry.terraform.io/kreuzwerker/docker/$version/$(go env GOOS)_$(go env GOARCH)
program=$mirror/terraform-provider-docker_v$version
[[ ! -x $program ]] || exit 0

echo "docker-provider: building $module $commit (takes a few minutes the first time)"
source=$(cd / && go mod download -json "$module@$commit" | sed -n 's/^\t"Dir": "\(.*\)",*$/\1/p')
[[ -n $source ]] || { echo "docker-provider: cannot download $module $commit" >&2; exit 1; }
copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
cp -r "$source/." "$copy"
chmod -R u+w "$copy"
mkdir -p "$mirror"
(cd "$copy" && GOFLAGS=-mod=mod go build -trimpath -tags no_compose -o "$program.new" .)
mv "$program.new" "$program"
