#!/bin/sh
# Runs its arguments as a command. Arguments that start with a flag are flags for a single node.
set -eu

case ${1:--} in
-*) set -- xpd run --single-node "$@" ;;
esac

refuse() {
  echo "xpd: $*" >&2
  exit 1
}

if [ "$1 ${2:-}" = "xpd run" ] && [ -d "$XPD_DIR" ]; then
  [ "$(id -u)" != 0 ] || refuse "the node does not run as root: omit --user, and give the volume to user 999 with chown -R 999:999"
  owner=$(stat -c %u:%g "$XPD_DIR")
  remedy="run chown -R $(id -u):$(id -g) on the volume"
  [ "${owner%:*}" = 0 ] || remedy="$remedy, or start the container with --user $owner"
  [ -w "$XPD_DIR" ] || refuse "user $(id -u) cannot write to $XPD_DIR, whose owner is $owner: $remedy"
fi

exec "$@"
