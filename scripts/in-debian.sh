#!/usr/bin/env bash
# Usage: in-debian.sh VERSION|lake COMMAND...
# Runs COMMAND as root, in the current directory, in a chroot of the Debian release that has PostgreSQL VERSION. "lake" selects a
# chroot with DuckDB and Arrow instead. The chroot for 17 also has PostgreSQL 15, like a host during a major upgrade. With
# XPD_WITH_15=yes, so does the chroot for 18.
# Each chroot is created once from Debian's packages and cached in XPD_ROOTS (default /var/cache/xpd-roots), so the host's own
# packages are not replaced. The chroot shares the checkout, Go and Go's caches with the host. These mounts are in a namespace that
# ends with the command, so a chroot can safely be deleted.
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
*) die "no supported Debian release has PostgreSQL $version: choose 15, 17 or 18" ;;
esac
((EUID == 0)) || die "creating and entering a chroot of Debian $suite requires root"
checkout=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
root=${XPD_ROOTS:-/var/cache/xpd-roots}/${name:-$suite}

create_chroot() {
  [[ ! -d $root ]] || return 0
  "$checkout/scripts/install-deps.sh" roots
  echo "in-debian: fetching Debian $suite into $root (a few minutes)" >&2
  rm -rf "$root.new"
  # The script for sid is used, because an older debootstrap has no script for a newer suite. The steps are the same.
  debootstrap --variant=minbase "--include=$packages" "$suite" "$root.new" "" sid >"$root.log" 2>&1 ||
    die "debootstrap failed: see $root.log"
  printf '#!/bin/sh\nexit 101\n' >"$root.new/usr/sbin/policy-rc.d" # prevents packages from starting services
  chmod +x "$root.new/usr/sbin/policy-rc.d"
  mv "$root.new" "$root"
}

# download_modules downloads the Go modules of the checkout, and of the earlier releases that compatibility tests build. It runs
# outside the chroot, because only the host has the settings and certificates for downloading modules.
download_modules() (
  cd "$checkout"
  go mod download
  temp=$(mktemp -d)
  trap 'rm -rf "$temp"' EXIT
  grep -oE '[0-9a-f]{40}' internal/released/released.go | while read -r commit; do
    git -c 'safe.directory=*' cat-file -e "$commit" 2>/dev/null || continue # The tests skip a release that the clone lacks.
    git -c 'safe.directory=*' archive "$commit" go.mod go.sum | tar -x -C "$temp"
    go -C "$temp" mod download
  done
)

if [[ -z ${XPD_OWN_MOUNTS:-} ]]; then
  mkdir -p "${root%/*}"
  XPD_OWN_MOUNTS=yes exec unshare --mount --propagation slave "$checkout/scripts/in-debian.sh" "$@"
fi
{ flock 9 && create_chroot; } 9>"$root.lock"
shift
{ read -r goroot && read -r GOCACHE && read -r GOMODCACHE; } < <(go env GOROOT GOCACHE GOMODCACHE)
[[ $name == lake ]] || download_modules
mkdir -p "$GOCACHE" "$GOMODCACHE"
mount --bind "$root" "$root" # ip netns needs / to be a mount
for dir in /proc /sys /dev "$goroot" "$GOCACHE" "$GOMODCACHE" "$checkout"; do
  mkdir -p "$root$dir"
  mount --rbind "$dir" "$root$dir"
done
flock "$root.lock" cp --remove-destination /etc/resolv.conf /etc/hosts "$root/etc/" # other processes may be entering the chroot
# The chroot follows the host's policy on expired package lists, which a host with a snapshot mirror has to accept.
if command -v apt-config >/dev/null; then
  apt-config dump Acquire::Check-Valid-Until >"$root/etc/apt/apt.conf.d/99host"
fi
if [[ ($version == 17 || -n ${XPD_WITH_15:-}) && ! -x $root/usr/lib/postgresql/15/bin/postgres ]]; then
  sources=$(printf %q "$checkout/ansible/roles/postgresql/files/debian-12-packages.sh") # the same script as on a deployed host
  [[ $version == 17 ]] || sources="sed -i s/$suite/bookworm/ /etc/apt/sources.list && apt-get -qq update"
  flock "$root.lock" chroot "$root" env --unset=TMPDIR DEBIAN_FRONTEND=noninteractive LANG=C.UTF-8 \
    sh -c "$sources && apt-get install -qy --no-install-recommends postgresql-15" >>"$root.log" 2>&1 || die "installing PostgreSQL 15 failed: see $root.log"
  sed -i "s/bookworm/$suite/" "$root/etc/apt/sources.list" # other suites install packages of the chroot's own release
fi
export GOCACHE GOMODCACHE XPD_PG=$version CGO_ENABLED=0 # a new chroot has no C compiler
exec chroot "$root" env --unset=XPD_OWN_MOUNTS --unset=TMPDIR --chdir="$PWD" LANG=C.UTF-8 PATH="$checkout/bin:$goroot/bin:/usr/sbin:/usr/bin" "$@"
