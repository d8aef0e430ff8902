#!/usr/bin/env bash
# Usage: in-debian.sh VERSION|lake COMMAND...
# Runs a command, as root and in this folder, in the Debian that has that version of PostgreSQL,
# or in one with DuckDB and Arrow. That of 17 has 15 beside it, like a host that is
# being upgraded; with XPD_WITH_15=yes that of 18 too.
# Its root is made from Debian's packages once and kept in XPD_ROOTS (/var/cache/xpd-roots): nothing
# is installed over this machine's own. It shares the checkout, Go and Go's caches. They are
# mounted in a namespace that ends with the command, so that a root can simply be deleted.
set -euo pipefail
umask 022

die() {
  echo "in-debian: $*" >&2
  exit 1
}

readonly version=${1:-} tools=ca-certificates,procps,git,make,sudo,perl,e2fsprogs,iproute2,iptables,pgbackrest
name="" packages=postgresql-$version,$tools
case $version in
15) suite=bookworm ;;
17) suite=trixie ;;
18) suite=forky ;;
lake) suite=forky name=lake packages=duckdb,python3-pyarrow,python3-numpy,libre2-11 ;; # debootstrap would miss the last two
*) die "no Debian has PostgreSQL $version: choose 15, 17 or 18" ;;
esac
((EUID == 0)) || die "only root can make a root of Debian $suite, and enter it"
checkout=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
root=${XPD_ROOTS:-/var/cache/xpd-roots}/${name:-$suite}

make_root() {
  [[ ! -d $root ]] || return 0
  "$checkout/scripts/install-deps.sh" roots
  echo "in-debian: fetching Debian $suite into $root (a few minutes)" >&2
  rm -rf "$root.new"
  # Under another name where debootstrap is older than the suite: the steps are the same.
  debootstrap --variant=minbase "--include=$packages" "$suite" "$root.new" "" sid >"$root.log" 2>&1 ||
    die "debootstrap failed: see $root.log"
  printf '#!/bin/sh\nexit 101\n' >"$root.new/usr/sbin/policy-rc.d" # no package starts a service
  chmod +x "$root.new/usr/sbin/policy-rc.d"
  mv "$root.new" "$root"
}

if [[ -z ${XPD_OWN_MOUNTS:-} ]]; then
  mkdir -p "${root%/*}"
  XPD_OWN_MOUNTS=yes exec unshare --mount --propagation slave "$checkout/scripts/in-debian.sh" "$@"
fi
{ flock 9 && make_root; } 9>"$root.lock"
shift
{ read -r goroot && read -r GOCACHE && read -r GOMODCACHE; } < <(go env GOROOT GOCACHE GOMODCACHE)
[[ $name == lake ]] || (cd "$checkout" && go mod download) # here, where Go knows its way to modules
mkdir -p "$GOCACHE" "$GOMODCACHE"
mount --bind "$root" "$root" # ip netns needs / to be a mount
for folder in /proc /sys /dev "$goroot" "$GOCACHE" "$GOMODCACHE" "$checkout"; do
  mkdir -p "$root$folder"
  mount --rbind "$folder" "$root$folder"
done
flock "$root.lock" cp --remove-destination /etc/resolv.conf /etc/hosts "$root/etc/" # others may be entering too
if [[ ($version == 17 || -n ${XPD_WITH_15:-}) && ! -x $root/usr/lib/postgresql/15/bin/postgres ]]; then
  sources=$(printf %q "$checkout/ansible/roles/postgresql/files/debian-12-packages.sh") # as on a host
  [[ $version == 17 ]] || sources="sed -i s/$suite/bookworm/ /etc/apt/sources.list && apt-get -qq update" # nothing else is installed later
  flock "$root.lock" chroot "$root" env --unset=TMPDIR DEBIAN_FRONTEND=noninteractive LANG=C.UTF-8 \
    sh -c "$sources && apt-get install -qy --no-install-recommends postgresql-15" >>"$root.log" 2>&1 || die "installing PostgreSQL 15 failed: see $root.log"
fi
export GOCACHE GOMODCACHE XPD_PG=$version CGO_ENABLED=0 # it has no C compiler
exec chroot "$root" env --unset=XPD_OWN_MOUNTS --unset=TMPDIR --chdir="$PWD" LANG=C.UTF-8 PATH="$goroot/bin:/usr/sbin:/usr/bin" "$@"
