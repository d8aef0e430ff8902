#!/bin/sh
# Adds Debian 12 as a low-priority apt source on Debian 13, for packages that Debian 13 does not have, such as postgresql-15, and
# their security updates. The new sources use the same mirrors as the host's existing sources.
set -eu
umask 022
printf 'Package: *\nPin: release n=bookworm*\nPin-Priority: 100\n' > /etc/apt/preferences.d/xpd-debian-12
apt-get -qq update
# shellcheck disable=SC2016 # these variables belong to apt, not to the shell
sources=$(apt-get indextargets --format '$(REPO_URI) $(CODENAME)' 'Created-By: Packages' 'Origin: Debian' 'Component: main' |
  sed -n 's/^\(.*\) trixie\(-security\)\{0,1\}$/deb \1 bookworm\2 main/p' | sort -u)
[ -n "$sources" ] || { echo "cannot add the Debian 12 sources: apt has no Debian 13 source whose mirror could be used" >&2; exit 1; }
echo "$sources" > /etc/apt/sources.list.d/xpd-debian-12.list
apt-get -qq update
