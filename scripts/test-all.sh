#!/usr/bin/env bash
# Runs every test suite, one after the other, and prints one summary. A failed suite does not stop
# the run. The script remembers which suites have passed for the current source, so a second run
# continues with the suites that failed or were interrupted. Any change of the source starts over,
# unless RESUME=yes is set. SUITES="faults compat" chooses suites.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

unset QUICK
readonly state=bin/tests/all

# Each line has a suite's name and the arguments of make.
readonly all_suites='test test
cluster test-cluster
servers test-servers
lint lint
race test-race
debians test-debians
simulate simulate
model test-model
mutants mutants
compat compat
compat-debian-13 compat PG=17
shop test-shop
faults faults
sites sites
soak soak
postgres-17 test PG=17
postgres-18 test PG=18
backups backups
backups-debian-13 backups PG=17
backups-debian-testing backups PG=18
upgrades upgrades TO=17
upgrades-18 upgrades TO=18
containers containers
hosts hosts'

arguments_of() { sed -n "s/^$1 //p" <<<"$all_suites"; }

# source_id prints a checksum of the commit and of all uncommitted changes.
source_id() {
  {
    git rev-parse HEAD
    git diff HEAD
    git ls-files -z --others --exclude-standard | xargs -0 -r sha256sum
  } | sha256sum
}

# run_suite NAME runs a suite, and records its outcome only when the suite has ended by itself.
run_suite() {
  local start=$SECONDS outcome=passed counts arguments commit
  commit=$(git describe --always --dirty --abbrev=8 --exclude='*')
  read -ra arguments <<<"$(arguments_of "$1")"
  rm -f "$state/$1.result"
  echo "==== make ${arguments[*]}"
  "${MAKE:-make}" "${arguments[@]}" 2>&1 | tee "$state/$1.log" || outcome=FAILED
  counts=$(grep -E '^[0-9]+ passed, [0-9]+ failed' "$state/$1.log" | tail -n 1) || true
  printf '%-6s %s %4d min  %s\n' "$outcome" "$commit" $(((SECONDS - start + 59) / 60)) "$counts" >"$state/$1.result"
}

has_passed() { grep -qs '^passed' "$state/$1.result"; }

print_summary() {
  printf '\nSummary (the logs are in %s):\n' "$state"
  for name in "${suites[@]}"; do
    printf '  %-22s %s\n' "$name" "$(cat "$state/$name.result" 2>/dev/null || echo 'not finished')"
  done
}

read -ra suites <<<"${SUITES:-$(cut -d' ' -f1 <<<"$all_suites" | xargs)}"
for name in "${suites[@]}"; do
  if [[ -z $(arguments_of "$name") ]]; then
    echo "test-all: unknown suite $name; choose from: $(cut -d' ' -f1 <<<"$all_suites" | xargs)" >&2
    exit 2
  fi
done

id=$(source_id)
[[ ${RESUME:-} == yes || $id == "$(cat "$state/source" 2>/dev/null)" ]] || rm -rf "$state"
mkdir -p "$state"
echo "$id" >"$state/source"

trap 'print_summary; echo "Interrupted. Run make test-all again to continue."; exit 130' INT TERM
for name in "${suites[@]}"; do
  if has_passed "$name"; then
    echo "==== $name has passed already"
  else
    run_suite "$name"
  fi
done
print_summary
for name in "${suites[@]}"; do
  has_passed "$name" || exit 1
done
