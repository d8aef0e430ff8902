#!/usr/bin/env bash
# Prints the name of a minimal image of Debian 12, or of the release that XPD_DEBIAN names (trixie). If the image is missing, the
# script creates it with debootstrap, which needs root.
set -euo pipefail

readonly suite=${XPD_DEBIAN:-bookworm}
readonly name=xpd-debian:$suite
if ! docker image inspect "$name" >/dev/null 2>&1; then
  echo "base-image: fetching Debian's packages (about two minutes)" >&2
  root=$(mktemp -d)
  trap 'rm -rf "$root"' EXIT
  debootstrap --variant=minbase "$suite" "$root/debian" >&2
  tar --directory "$root/debian" --create . | docker import - "$name" >&2
fi
echo "$name"
