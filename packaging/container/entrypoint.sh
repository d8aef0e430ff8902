#!/bin/sh
# Runs its arguments as a command. Arguments that start with a flag are flags for a single node.
set -eu

case ${1:--} in
-*) set -- xpd run --single-node "$@" ;;
esac

if [ "$1 ${2:-}" = "xpd run" ] && [ -d "$XPD_DIR" ] && [ ! -w "$XPD_DIR" ]; then
  echo "xpd: user $(id -u) cannot write to $XPD_DIR, whose owner is user $(stat -c %u "$XPD_DIR"):" \
    "change the owner of the volume, or start the container with --user $(stat -c %u:%g "$XPD_DIR")" >&2
  exit 1
fi

exec "$@"
