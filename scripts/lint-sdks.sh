#!/usr/bin/env bash
# Usage: lint-sdks.sh
# Checks the Python and Node.js SDKs, their conformance drivers and the example shop. make lint-sdks also installs the linters.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly drivers=simulation/conformance/testdata tools=$PWD/.tools

# find_node_types prints the directory that has the type declarations of Node.js. The declarations are part of Debian's nodejs
# package. If the host has another build of Node.js, the function unpacks them from Debian's package.
find_node_types() {
  local version temp
  if [[ -d /usr/share/nodejs/@types/node ]]; then
    echo /usr/share/nodejs/@types
    return
  fi
  if [[ ! -d $tools/@types/node ]]; then
    [[ $(apt-cache madison nodejs) == *dfsg* ]] || apt-get -qq update >&2
    version=$(apt-cache madison nodejs | awk '/dfsg/ && !found++ { print $3 }')
    temp=$(mktemp -d)
    (cd "$temp" && apt-get -qq -o "APT::Sandbox::User=$(id -un)" download "nodejs=$version" && dpkg-deb -x ./*.deb files) >&2
    mkdir -p "$tools"
    mv "$temp/files/usr/share/nodejs/@types" "$tools/"
    rm -rf "$temp"
  fi
  echo "$tools/@types"
}

shopt -s inherit_errexit
node_types=$(find_node_types)
export NODE_PATH=/usr/share/nodejs # only Debian's build of Node.js finds Debian's modules by itself

set -x
flake8 --config sdk/python/.flake8 sdk/python "$drivers" examples/shop
mypy --strict --cache-dir "$tools/mypy" sdk/python "$drivers/driver.py"
mypy --config-file examples/shop/mypy.ini --cache-dir "$tools/mypy" examples/shop
eslint --format unix --config sdk/node/.eslintrc.json sdk/node "$drivers"
tsc --project sdk/node --typeRoots "$node_types"
