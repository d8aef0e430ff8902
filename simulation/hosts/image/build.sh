#!/usr/bin/env bash
# Prints the name of an image whose containers are hosts: Debian 12, or the one that XPD_DEBIAN names (trixie), with systemd and sshd.
# Builds it from Debian's packages alone if it is not there, as root, with Docker Engine.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

readonly suite=${XPD_DEBIAN:-bookworm}
name=xpd-host:$suite-$(cat Dockerfile entrypoint.sh sources.list | sha256sum | cut -c 1-12)
if docker image inspect "$name" >/dev/null 2>&1; then
  echo "$name"
  exit 0
fi
./base.sh >/dev/null
docker build --build-arg "SUITE=$suite" --tag "$name" . >&2
echo "$name"
