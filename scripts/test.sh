#!/usr/bin/env bash
# Usage: test.sh SUITE
# Runs the tests of one make target, and ends with the summary of internal/testreport. Use the
# targets instead of this script, because the targets also install what the suites need.
#
# A suite consists of stages, which run one after the other, also after a stage has failed.
# The go test -json output of each stage is kept in bin/tests/SUITE/.
set -euo pipefail
umask 022 # as root, PostgreSQL runs as user postgres, who must be able to read what the tests create
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly suite=${1:?name a suite} results=bin/tests/$1 module=github.com/xpd-platform/xpd
export PATH=$PWD/bin:$PATH:$PWD/.tools/bin # tests and their clusters find xpd-engine in bin/
export CGO_ENABLED=0 # as make build does, so that both share the compiled packages

# These packages start no goroutine (internal/archtest checks that), so the race detector would only slow them down.
readonly pure='experiment(/flags|/internal/.*)?|failover(/explain|/failovertest)?|notify|pgcluster|pipeline|recommend|stats(/.*)?|tuning(/activity|/checks|/queries)?|report/(content|internal/analysis|internal/power|internal/refresh)|simulation/(oracle|world)|internal/(words|sheet)'
# These packages have long tests that mostly send one request at a time. CI has no time to repeat them with the race detector.
readonly long='api|cmd/(xpd|xpd/internal/([a-z]+cmd|command|display|drain|modelcheck)|pgctl(/.*)?)|client/(csvimport|manifest)|console(/internal/(changeview|cluster|display|experimentform|forms|inventory|tables))?|docs|feed/.*|internal/manual|recommend/.*|report(/.*)?|tabular(/.*)?|tuning/.*'
# These packages check the repository with other programs, and have nothing for the race detector either.
readonly checks='internal/(archtest|mutants|testreport)|terraform|packaging|sdk'
# These packages need Ansible or the released versions.
readonly tools='ansible|internal/released'
# Most tests of these packages start a replication cluster of their own.
readonly replication='pgcluster/(agent|internal/logical|internal/major)'
# This exhaustive test of the failover package takes about two minutes.
readonly search=TestSyncSet_exhaustive
# These packages start whole clusters.
readonly clusters='simulation(/adoption|/conformance|/declarative|/endpoints|/netns|/quickstart|/shop|/singlenode|/sites|/smoke)?'
# These packages need another program's server or another Debian release.
readonly servers='simulation/(alerts|backups|feeds|generated|hosts|lake|sinks|soak|sso|tastes|versions|warehouse)'
# Of those, these packages and this test need a chroot of another Debian release, which takes minutes to create.
readonly debians='simulation/(lake|versions)' other_debians='^TestExporter_inOtherDebians$'
# Tests outside the simulation package that need a browser have this in their names.
readonly browser=inChromium

# QUICK=yes omits these packages and tests, so that CI stays within its time limit on a slow machine. make test-all runs them.
readonly slow_packages='simulation/(adoption|conformance|declarative|endpoints|generated|hosts|quickstart|shop|singlenode|sites|tastes)'
readonly slow_unit_tests='^Test(Engines_agree|KnownEffects|Runner_tables|Setup_flagSnippetsRun)$'
readonly slow_cluster_tests='^Test(ApplicationRows|Compat_(final|stored)Results|Console|Layout|Notify|Pgctl|Stranger|TuneApply|World.*)$'
readonly slow_server_tests='^Test(Delay|Demo|Repository_.*|Rules_fire)$'

# if_quick prints its first argument if QUICK=yes is set, and otherwise its second argument or a pattern that matches no name.
if_quick() { if [[ ${QUICK:-} == yes ]]; then echo "$1"; else echo "${2:-^\$}"; fi; }

all_packages() { go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | except "$(if_quick "$slow_packages")"; }
only() { grep -xE "$module/($1)"; }
except() { grep -vxE "$module/($1)"; }

# with_browser_tests keeps the packages that have a test which needs a browser.
with_browser_tests() { while read -r path; do ! grep -qs "^func Test.*$browser" "${path#"$module"/}"/*_test.go || echo "$path"; done; }

# slowest_first starts the slowest package first, so that the other packages run beside it.
slowest_first() { sed -E "s,.*/pgcluster/agent\$,0 &,; t; s,^,1 ," | sort -s -k1,1 | cut -d' ' -f2; }

# record NAME COMMAND... runs one stage. The command must print go test -json events.
record() {
  echo "== $suite: $1"
  gotestsum --format "${format:-pkgname}" --format-hide-empty-pkg --hide-summary skipped --jsonfile "$results/$1.json" \
    --raw-command -- "${@:2}" || failed=yes
}

# stage NAME ARGUMENT... runs go test, without its result cache. make lint runs go vet.
stage() { record "$1" go test -json -vet=off -count=1 -timeout "${timeout:-25m}" "${@:2}"; }

# tune_for_many_packages saves CPU time in the suites whose packages each start a PostgreSQL server. The packages share one initdb, Go collects
# garbage less often, and temporary files stay in memory if the machine has enough of it.
tune_for_many_packages() {
  local free_kb
  free_kb=$(df --output=avail -k /dev/shm 2>/dev/null | tail -n 1) || free_kb=0
  if [[ -z ${TMPDIR:-} ]] && ((free_kb >= 6 << 20)) && ! findmnt -no OPTIONS /dev/shm | grep -q noexec; then
    export TMPDIR=/dev/shm
  fi
  XPD_TEST_CACHE=$(mktemp -d)
  trap 'rm -rf "$XPD_TEST_CACHE"' EXIT
  if ((EUID == 0)); then chown postgres "$XPD_TEST_CACHE"; fi
  export XPD_TEST_CACHE GOGC=${GOGC:-300}
}

# shellcheck disable=SC2046 # package lists are meant to be split into words
run_suite() {
  case $suite in
  test)
    tune_for_many_packages
    stage packages -p 3 -skip "$browser|$search|$(if_quick "$slow_unit_tests")" $(all_packages | except "$replication|$tools|$clusters|$servers")
    stage failover ./simulation/smoke
    ;;
  changed) # The changed packages have both cores to themselves, and their failure is the answer.
    local group packages hasTests=
    tune_for_many_packages
    for group in changed importers; do
      packages=$(scripts/changed-packages.sh $group "${BASE:-}")
      only "$replication|$tools|$clusters|$servers" <<<"$packages" | sed "s,^$module/,Left to the longer suites: ," || true
      packages=$(grep -xFf <(all_packages) <<<"$packages" | except "$replication|$tools|$clusters|$servers") || continue
      hasTests=yes
      # shellcheck disable=SC2086 # a list
      stage $group -p 3 -skip "$browser|$search" $packages
      [[ -z $failed ]] || break
    done
    [[ -n $hasTests ]] || {
      echo "The changes since ${BASE:-HEAD} affect no package of make test. To include commits, run make test-changed BASE=main or BASE=HEAD~1."
      exit 0
    }
    ;;
  cluster)
    CGO_ENABLED=1 stage race -race -p 2 $(all_packages | except "$pure|$long|$checks|$tools|$clusters|$servers" |
      only "$(if_quick "$replication" '.*')" | slowest_first)
    CGO_ENABLED=1 stage race-failover -race ./simulation/smoke
    stage browser -p 1 -run $browser $(all_packages | only "$long" | with_browser_tests)
    stage tools $(all_packages | only "$tools|failover") # failover is included for its exhaustive test
    # One package at a time: a cluster that competes for the CPU misses its deadlines, and Chromium
    # aborts requests with ERR_NETWORK_CHANGED when simulation/netns adds a network interface.
    timeout=45m stage clusters -p 1 -skip "$(if_quick "$slow_cluster_tests")" $(all_packages | only "$clusters" | except simulation/smoke)
    ;;
  race)
    CGO_ENABLED=1 timeout=40m stage race -race -p 2 $(all_packages | only "$long" | except "$pure")
    ;;
  sdks)
    stage sdks -p 1 ./sdk ./simulation/conformance
    ;;
  shop)
    XPD_FAULTS=all XPD_FAULT_LOGS=$PWD/$results format=standard-verbose stage shop -parallel 1 ./simulation/shop
    ;;
  servers)
    stage servers -skip "$other_debians|$(if_quick "$slow_server_tests")" $(all_packages | only "$servers" | except "$debians")
    ;;
  debians)
    timeout=40m stage debians -p 1 $(all_packages | only "$debians")
    stage exporter -run "$other_debians" ./simulation/alerts
    # Debian 13 has PgBouncer 1.24, whose prepared statements and client limits Debian 12 lacks.
    record pgbouncer scripts/in-debian.sh 17 sh -c \
      'scripts/install-deps.sh test >&2 && go test -json -vet=off -count=1 ./cmd/xpd/internal/endpoints'
    ;;
  short)
    tune_for_many_packages
    stage short -short -skip $browser $(all_packages | except "$replication|$tools|$clusters|$servers")
    ;;
  postgres) # Tests another PostgreSQL. The chroot of another Debian release has no Chromium or Ansible.
    CGO_ENABLED=1 scripts/install-deps.sh test # includes the C compiler, which the test of a stalled disk needs
    scripts/install-deps.sh endpoints
    # shellcheck disable=SC2086 # PACKAGES is a list
    stage packages -skip $browser ${PACKAGES:-$(all_packages | except "$pure|$checks|$tools|$clusters|$servers" | slowest_first)}
    [[ -n ${PACKAGES:-} ]] || stage clusters -p 1 -skip '^TestConsole$|^TestConsoleScript_|^TestLayout(_|$)|^TestSecured_sessions$|^TestCompat|^TestPatroni$|^TestApply$/^ansible$' \
      $(all_packages | only "$clusters" | except simulation/conformance)
    ;;
  faults) # internal/faults adds one line for each fault of the design.
    XPD_FAULTS=all XPD_FAULT_LOGS=$PWD/$results format=testname timeout=90m \
      stage faults -p 1 -run "${RUN:-^TestF|^TestSecured|^TestStranger|^TestTracking_}" ./simulation ./simulation/netns ./simulation/singlenode ./simulation/declarative ./simulation/backups
    [[ -n ${RUN:-} ]] || go run ./internal/faults <"$results/faults.json" || failed=yes
    ;;
  sites)
    XPD_FAULTS=all XPD_FAULT_LOGS=$PWD/$results format=standard-verbose timeout=60m stage sites -run "${RUN:-.}" ./simulation/sites
    ;;
  soak)
    XPD_SOAK=yes XPD_FAULT_LOGS=$PWD/$results format=standard-verbose timeout=0 stage soak ./simulation/soak
    ;;
  compat)
    XPD_FAULTS=all format=testname timeout=45m stage compat -p 1 -run '^TestCompat' ./internal/released ./simulation
    ;;
  hosts)
    XPD_HOSTS=all format=standard-verbose timeout=2h stage hosts -run "^Test(${RUN:-Journey|Deploy|SingleHost|StandbySite|ApplicationHost|Debian13|AllHostsLost})\$" ./simulation/hosts
    ;;
  backups) # Each Debian release has another version of pgBackRest.
    pgbackrest version
    XPD_FAULTS=all format=testname timeout=60m stage backups -parallel 2 -run "${RUN:-.}" ./simulation/backups
    ;;
  containers)
    XPD_CONTAINERS=yes format=standard-verbose timeout=40m stage containers -run "^TestContainer.*${RUN:-}" ./simulation/hosts
    ;;
  upgrades) # The test binary runs in a chroot that has both PostgreSQL versions.
    go test -c -o bin/versions/test ./simulation/versions
    XPD_WITH_15=yes format=standard-verbose record upgrades go tool test2json -t -p $module/simulation/versions \
      scripts/in-debian.sh "${TO:-17}" env XPD_FAULTS=all UNITS="${UNITS:-1000000}" RATE="${RATE:-150}" XPD_TEST_PROGRAM="$PWD/bin/xpd" \
      bin/versions/test -test.v=test2json -test.timeout 3h -test.run "^TestUpgrade.*${RUN:-}"
    ;;
  simulate)
    GOGC=1600 format=standard-verbose timeout=0 stage simulate ./failover/failovertest -run "${RUN:-^Test(Histories|RestoresAndUpgrades|SingleNode|TwoSites)\$}" \
      -seeds="${SEEDS:-100000}" -first="${FIRST:-0}"
    ;;
  model)
    format=testname timeout=0 stage model ./cmd/xpd/internal/modelcheck -seeds="${SEEDS:-10000}" -first="${FIRST:-0}"
    ;;
  *)
    echo "test.sh: unknown suite $suite" >&2
    exit 2
    ;;
  esac
}

rm -rf "$results"
mkdir -p "$results"
failed=
run_suite
printf '\nThe %s suite took %d min %d s.\n' "$suite" $((SECONDS / 60)) $((SECONDS % 60))
go run ./internal/testreport ${CI:+-strict} "$results"/*.json
[[ -z $failed ]]
