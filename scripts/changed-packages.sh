#!/usr/bin/env bash
# Usage: changed-packages.sh changed|importers [BASE]
# Prints the import paths of the packages with changes since the commit BASE (default: HEAD), including uncommitted and new files, or of the other
# packages that import them. A file that is not in a package's directory, such as a template, belongs to the nearest package above it.
set -euo pipefail
cd "$(git rev-parse --show-toplevel)"

base=$(git merge-base "${2:-HEAD}" HEAD) || { echo "changed-packages.sh: BASE must name a commit or a branch, such as main" >&2 && exit 2; }
{
  go list -e -f '{{.ImportPath}} {{join .Imports " "}} {{join .TestImports " "}} {{join .XTestImports " "}}' ./... | sed 's/^/package /'
  { git diff --name-only --no-renames "$base" && git ls-files --others --exclude-standard; } | sed 's/^/file /'
} | awk -v wanted="${1:?name changed or importers}" -v module="$(go list -m)" '
  $1 == "package" { packages[++count] = $2; imports[$2] = $0 " "; next }
  $2 == "go.mod" { for (p in imports) changed[p] = imported[p] = 1; next }
  {
    path = module "/" substr($0, length("file ") + 1)
    isTest = path ~ /_test\.go$|\/testdata\//
    while (!(path in imports) && sub(/\/[^\/]*$/, "", path)) continue
    if (path in imports) changed[path] = 1
    if (path in imports && !isTest) imported[path] = 1
  }
  END {
    for (i = 1; i <= count; i++) {
      if (wanted == "changed" && packages[i] in changed) print packages[i]
      if (wanted == "changed" || packages[i] in changed) continue
      for (p in imported) if (index(imports[packages[i]], " " p " ")) { print packages[i]; break }
    }
  }'
