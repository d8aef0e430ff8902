#!/bin/sh
# Lets a Debian 13 install those packages of Debian 12 that it lacks itself, such as postgresql-15,
# with their security updates. They come from where its own do.
set -eu
umask 022
printf 'Package: *\nPin: release n=bookworm*\nPin-Priority: 100\n' > /etc/apt/preferences.d/xpd-debian-12
apt-get -qq update
# shellcheck disable=SC2016 # they are apt's variables
sources=$(apt-get indextargets --format '$(REPO_URI) $(CODENAME)' 'Created-By: Packages' 'Origin: Debian' 'Component: main' |
  sed -n 's/^\(.*\) trixie\(-security\)\{0,1\}$/deb \1 bookworm\2 main/p' | sort -u)
[ -n "$sources" ] || { echo "apt has no source of Debian 13 here, beside which those of Debian 12 could be" >&2; exit 1; }
echo "$sources" > /etc/apt/sources.list.d/xpd-debian-12.list
apt-get -qq update
