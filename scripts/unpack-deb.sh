#!/usr/bin/env bash
# Usage: unpack-deb.sh DIR PACKAGE PROGRAM [SUITE]
# Ensures that PROGRAM is on PATH or in DIR, by unpacking it from the Debian package PACKAGE if necessary. The package is not
# installed, because that would start its service. With SUITE, such as trixie, the program always goes into DIR and comes from that
# Debian release, whichever release this machine runs.
set -euo pipefail

dir=$1 package=$2 program=$3 suite=${4:-}
[[ ! -x $dir/$program ]] || exit 0
[[ -n $suite ]] || ! command -v "$program" >/dev/null || exit 0

echo "unpack-deb: fetching $package"
mkdir -p "$dir"
dir=$(cd "$dir" && pwd)
temp=$(mktemp -d)
trap 'rm -rf "$temp"' EXIT
cd "$temp"
apt=(apt-get -qq -o "APT::Sandbox::User=$(id -un)") # apt's sandbox user cannot enter this directory
if [[ -n $suite ]]; then                            # use separate package lists, so that the machine's lists stay unchanged
  mkdir -p lists/partial none
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian $suite main" >sources.list
  apt+=(-o "Dir::Etc::SourceList=$temp/sources.list" -o "Dir::Etc::SourceParts=$temp/none" -o "Dir::State::Lists=$temp/lists"
    -o "Dir::State::Status=/dev/null" -o "Dir::Cache=$temp/none" -o Acquire::Languages=none)
fi
"${apt[@]}" download "$package" 2>/dev/null || { "${apt[@]}" update && "${apt[@]}" download "$package"; }
dpkg-deb -x ./*.deb files
cp files/usr/*bin/* "$dir/"
