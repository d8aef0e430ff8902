# make help lists the targets.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := build
.NOTPARALLEL:

GOLANGCI_LINT := v2.15.0
GOVULNCHECK   := v1.9.0
APIDIFF       := v0.0.0-20261211212107-2c960c75c82f
GOTESTSUM     := v1.13.0
NFPM          := v2.48.0
OAPI_CODEGEN  := v2.9.0
VERSITYGW     := v1.8.0
OGEN          := v1.25.0
TOOLS         := $(CURDIR)/.tools/bin

# Add the directory of Go's official installer, in case the shell's PATH does not have it. Tests and benchmarks find the report
# engine in bin/.
export PATH := $(CURDIR)/bin:$(PATH):/usr/local/go/bin

# Go finds its caches through HOME, which a bare CI runner may not set.
ifeq ($(strip $(HOME)),)
export HOME := $(shell getent passwd "$$(id -u)" | cut -d: -f6)
endif

# -trimpath lets checkouts in different directories share the build cache, including the checkout of an earlier release.
export GOFLAGS := $(strip $(GOFLAGS) -trimpath)

# Git refuses to read a checkout that another user owns. Go would then refuse to build, only because it cannot stamp the version.
ifneq ($(shell git -C '$(CURDIR)' rev-parse HEAD >/dev/null 2>&1 && echo ok),ok)
export GOFLAGS := $(strip $(GOFLAGS) -buildvcs=false)
endif

# When make runs as root, PostgreSQL runs as user postgres. That user must be able to read the created files, even if the caller has
# a restrictive umask.
REACHABLE := umask 022;

# With PG_BIN=directory, the tests and xpd use the PostgreSQL binaries in that directory.
ifdef PG_BIN
export XPD_PG_BIN := $(abspath $(PG_BIN))
endif

# With PG=17 or PG=18, any target runs in a chroot of the Debian release that has that PostgreSQL version. This requires root.
# The Go tools are built first, because only the host has the settings and certificates for downloading modules. The report
# engine is also built on the host, so the chroot needs no C++ compiler.
ifneq ($(and $(filter command,$(origin PG)),$(PG)),)
.PHONY: $(or $(MAKECMDGOALS),build)
$(or $(MAKECMDGOALS),build):
	@scripts/install-deps.sh engine
	@$(MAKE) -s PG= engine gotestsum $(if $(filter compat,$@),apidiff) $(if $(filter backups bench-backup,$@),s3-server)
	@scripts/in-debian.sh '$(PG)' make PG= $(patsubst test,test-postgres,$@)
else

# The data directory of make run. User postgres must be able to access the directory, so choose another one if you run as root in a
# checkout under /root.
LOCAL_DIR ?= .local

.PHONY: help
help: ## print this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-15s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))

.PHONY: deps
deps: ## install missing dependencies for running and testing: PostgreSQL and the C and C++ compilers (Go is only checked)
	@scripts/install-deps.sh

.PHONY: build
build: engine ## build the static binaries bin/xpd and bin/pgctl and, with a C++ compiler, the report engine bin/xpd-engine
	$(REACHABLE) CGO_ENABLED=0 go build -o bin/ ./cmd/...

# The engine has no version stamp, so Go does not link DuckDB again after every commit. XPD_PG is set in a chroot.
# The recipe itself searches for the compiler, because deps may install the compiler after make has read this file.
.PHONY: engine
engine:
ifndef XPD_PG
	@if command -v $(firstword $(CXX)) >/dev/null; then \
		$(REACHABLE) set -x; CGO_ENABLED=1 go build -buildvcs=false -o bin/ ./cmd/xpd-engine; \
	else \
		echo 'Skipping bin/xpd-engine, because $(CXX) is missing. Without the engine, PostgreSQL computes reports, which is slower. Run make deps build to add the engine.' >&2; \
	fi
endif

.PHONY: package
package: ## build bin/xpd_VERSION_ARCH.deb and bin/xpd-edge_VERSION_ARCH.deb for amd64 and arm64; options: VERSION=1.2.3 ARCHS=amd64
	@scripts/install-deps.sh package
	@scripts/install-tool.sh '$(TOOLS)' github.com/goreleaser/nfpm/v2/cmd/nfpm $(NFPM)
	@NFPM='$(TOOLS)/nfpm' scripts/package.sh '$(VERSION)'

.PHONY: image
image: ## with Docker: build the container images xpd and xpd-edge; options: TAG=latest BASE=debian:13-slim PACKAGES="postgresql-15 postgresql-17"
	@scripts/install-deps.sh engine
	@scripts/image.sh

.PHONY: run
run: deps build ## run a three-node cluster on loopback, with data in .local/ or LOCAL_DIR=directory; Ctrl-C stops it
	@$(REACHABLE) exec bin/xpd local --dir '$(LOCAL_DIR)'

SHOP_PORT ?= 8000

.PHONY: shop
shop: ## beside make run: set up the example shop and serve it on http://localhost:8000; Ctrl-C stops it; options: SHOP_PORT=8001
	@scripts/install-deps.sh shop
	@exec examples/shop/run.sh '$(LOCAL_DIR)' '$(SHOP_PORT)'

.PHONY: shoppers
shoppers: ## beside make shop: send simulated shoppers through the example shop; options: SHOPPERS=1000 SHOP_PORT=8001
	@exec examples/shop/shoppers.py --url 'http://localhost:$(SHOP_PORT)' $(if $(SHOPPERS),--shoppers '$(SHOPPERS)')

.PHONY: demo
demo: deps build ## inject faults into a cluster under load, and count lost writes; options: RATE=300 SEED=1
	@$(REACHABLE) exec bin/xpd demo $(if $(RATE),--rate=$(RATE)) $(if $(SEED),--seed=$(SEED))

.PHONY: demo-pipeline
demo-pipeline: deps engine s3-server ## as root: export to four sinks under load, kill the primary and each sink in turn, and compare the sinks' data
	@scripts/install-deps.sh servers
	@$(REACHABLE) PATH="$$PATH:$(TOOLS)" go test -count=1 -v -timeout 20m -run '^TestDemo$$' ./simulation/sinks

.PHONY: demo-recommend
demo-recommend: deps build ## train recommendation models on simulated purchases, compare them in an experiment, and print the report; options: SEED=1
	@$(REACHABLE) exec bin/xpd demo-recommend $(if $(SEED),--seed=$(SEED))

# scripts/test.sh defines which packages each suite has. docs/internals/testing.md describes the suites.

.PHONY: test
test: deps build gotestsum ## run the unit tests, the tests on real PostgreSQL and one failover under load; PG=17, PG=18 or PG_BIN=directory tests another PostgreSQL
	@scripts/install-deps.sh test
	@scripts/test.sh $(if $(PG_BIN),postgres,test)

.PHONY: test-changed
test-changed: deps engine gotestsum ## the part of test for the packages with uncommitted changes, and for their importers; BASE=main also includes the commits since main
	@scripts/install-deps.sh test
	@scripts/test.sh changed

.PHONY: test-cluster
test-cluster: deps build gotestsum apidiff ## run the race detector, and the cluster, browser, SDK conformance, Ansible and compatibility tests
	@scripts/install-deps.sh cluster
	@scripts/test.sh cluster

.PHONY: test-race
test-race: deps build gotestsum ## run the race detector on the packages with long tests, which test-cluster omits
	@scripts/install-deps.sh cluster
	@scripts/test.sh race

.PHONY: test-sdks
test-sdks: deps build gotestsum ## the part of test and test-cluster that tests the Python and Node.js SDKs, and the conformance of all server SDKs
	@scripts/install-deps.sh sdks
	@scripts/test.sh sdks

.PHONY: test-shop
test-shop: deps build gotestsum ## follow the guide on the example shop, and run the shop through restarts of edges, an outage and a column rename
	@scripts/install-deps.sh test-shop
	@scripts/test.sh shop

.PHONY: test-servers
test-servers: deps build gotestsum s3-server server-deps ## as root, with Docker: run the tests that need other programs' servers
ifneq ($(QUICK),yes)
	@scripts/install-tool.sh '$(TOOLS)' github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen $(OAPI_CODEGEN)
	@scripts/install-tool.sh '$(TOOLS)' github.com/ogen-go/ogen/cmd/ogen $(OGEN)
endif
	@scripts/test.sh servers

.PHONY: test-debians
test-debians: deps build gotestsum s3-server server-deps ## as root: run the tests that need Debian 13 or testing: PostgreSQL 17 and 18, a major upgrade, DuckDB
	@scripts/test.sh debians

.PHONY: server-deps
server-deps:
	@scripts/install-deps.sh servers
	@scripts/unpack-deb.sh '$(TOOLS)' prometheus promtool
	@scripts/unpack-deb.sh '$(TOOLS)' prometheus-postgres-exporter prometheus-postgres-exporter trixie

.PHONY: test-all
test-all: ## as root, with Docker: run every suite, which takes hours; continues after an interruption; SUITES="faults compat" chooses suites
	@scripts/test-all.sh

.PHONY: test-postgres
test-postgres: deps build gotestsum
	@scripts/test.sh postgres

.PHONY: gotestsum
gotestsum:
	@scripts/install-tool.sh '$(TOOLS)' gotest.tools/gotestsum $(GOTESTSUM)

.PHONY: s3-server
s3-server:
	@scripts/install-tool.sh '$(TOOLS)' github.com/versity/versitygw/cmd/versitygw $(VERSITYGW)

.PHONY: test-short
test-short: deps engine gotestsum ## run the tests of make test, without the slowest ones
	@scripts/install-deps.sh test
	@scripts/test.sh short

.PHONY: screenshots
screenshots: deps engine ## take the console screenshots in docs/images/, from a cluster with sample data
	@scripts/install-deps.sh cluster
	@mkdir -p docs/images
	@$(REACHABLE) XPD_SCREENSHOTS='$(CURDIR)/docs/images' go test -vet=off -count=1 -v -timeout 10m -run '^TestScreenshots$$' ./simulation

.PHONY: simulate
simulate: gotestsum ## run the deterministic simulation of the cluster's control logic; options: SEEDS=100000 FIRST=0 RUN=pattern
	@scripts/test.sh simulate

.PHONY: test-model
test-model: deps engine gotestsum ## compare the reports of random shops with the reference model, through every delivery path; options: SEEDS=10000 FIRST=0
	@scripts/test.sh model

.PHONY: faults
faults: deps build gotestsum ## inject faults into real processes and, as root, hosts under load; prints one line per fault; logs in bin/tests/faults/; options: RUN=pattern
	@scripts/install-deps.sh faults
	@scripts/test.sh faults

.PHONY: sites
sites: deps build gotestsum ## as root: switch over, partition, lose and promote two sites under load, and print the pauses; options: RUN=pattern
	@scripts/install-deps.sh faults
	@scripts/test.sh sites

.PHONY: soak
soak: deps build gotestsum ## as root: run all features on one cluster with random faults, and check for lost writes and leaks; options: DURATION=30m EVERY=1m SEED=1
	@scripts/install-deps.sh soak
	@scripts/test.sh soak

.PHONY: compat
compat: deps build gotestsum apidiff ## check backward compatibility with earlier releases; prints one line per check
	@scripts/install-deps.sh compat
	@scripts/test.sh compat

.PHONY: apidiff
apidiff:
	@scripts/install-tool.sh '$(TOOLS)' golang.org/x/exp/cmd/apidiff $(APIDIFF)

.PHONY: hosts
hosts: deps build gotestsum s3-server ## as root, with Docker: test deployment, maintenance, failures, Debian 13 and the loss of all hosts; takes over an hour; options: RUN=Journey
	@scripts/install-deps.sh hosts
	@scripts/install-tool.sh '$(TOOLS)' github.com/goreleaser/nfpm/v2/cmd/nfpm $(NFPM)
	@scripts/test.sh hosts

.PHONY: containers
containers: deps gotestsum ## as root, with Docker: build the container images, and kill, restart, replace and fail over containers; options: RUN=compose
	@scripts/install-deps.sh containers
	@scripts/test.sh containers

.PHONY: backups
backups: deps build gotestsum s3-server ## run all backup and restore tests; PG=17 uses the pgBackRest of Debian 13, PG=18 that of Debian testing; options: RUN=pattern
	@scripts/install-deps.sh $(if $(XPD_PG),extensions,backups)
	@scripts/test.sh backups

.PHONY: upgrades
upgrades: deps build gotestsum ## as root: upgrade clusters under load from PostgreSQL 15 to 17, roll back, and kill the primary at each step; options: UNITS=1000000 RATE=150 RUN=killed TO=18
	@scripts/test.sh upgrades

.PHONY: mutants
mutants: deps build ## run mutation tests: break each invariant on purpose, and show which test detects it; options: RUN=pattern
	@$(REACHABLE) export CGO_ENABLED=0; go build -o bin/mutants ./internal/mutants && exec bin/mutants -run '$(RUN)'

.PHONY: lint
lint: lint-sdks ## lint, vet and check the formatting; builds the linter on first use
	@scripts/install-tool.sh '$(TOOLS)' github.com/golangci/golangci-lint/v2/cmd/golangci-lint $(GOLANGCI_LINT)
	CGO_ENABLED=0 '$(TOOLS)'/golangci-lint run
	CGO_ENABLED=1 '$(TOOLS)'/golangci-lint run ./cmd/xpd-engine
	'$(TOOLS)'/golangci-lint fmt --diff

.PHONY: lint-sdks
lint-sdks: ## the part of lint that checks the Python and Node.js SDKs and the example shop with flake8, mypy, ESLint and tsc
	@scripts/install-deps.sh lint
	@scripts/lint-sdks.sh

.PHONY: openapi
openapi: ## generate the OpenAPI documents and the list of routes from the route tables and Go types
	XPD_UPDATE_OPENAPI=1 go test -count=1 -run '^TestOpenAPI_isCurrent$$' $(addprefix ./,$(sort $(dir $(wildcard */*/*openapi.gen.json)))) ./internal/route
	go test -count=1 -run '^TestPages_routes$$' ./docs -update

.PHONY: fmt
fmt: ## format all Go files
	@scripts/install-tool.sh '$(TOOLS)' github.com/golangci/golangci-lint/v2/cmd/golangci-lint $(GOLANGCI_LINT)
	'$(TOOLS)'/golangci-lint fmt

.PHONY: vuln
vuln: ## report known vulnerabilities that the code can reach; needs the network
	@scripts/install-tool.sh '$(TOOLS)' golang.org/x/vuln/cmd/govulncheck $(GOVULNCHECK)
	'$(TOOLS)'/govulncheck ./...

BENCH_ALL   := idle,runs,tail,table,curves,statements,bytes,growth,edge,pauses,import
BENCH_PARTS := $(or $(ONLY),$(BENCH_ALL))

.PHONY: bench
bench: deps build ## benchmark a whole cluster (docs/reference/benchmarks.md), then run the Go benchmarks; options: ONLY=table EACH=10s RUNS= RATE= ROUNDS= LINES_IN= ASSIGNMENTS= USERS=
	@$(REACHABLE) CGO_ENABLED=0 go build -C simulation/peers -o '$(CURDIR)/bin/peers' .
	@$(REACHABLE) bin/xpd bench --peers=bin/peers --only=$(BENCH_PARTS) $(if $(findstring curves,$(BENCH_PARTS)),--svg=bin/latency.svg) --rate=$(or $(RATE),500) \
		$(if $(EACH),--each=$(EACH)) $(if $(RUNS),--runs=$(RUNS)) $(if $(ROUNDS),--rounds=$(ROUNDS)) $(if $(LINES_IN),--lines=$(LINES_IN)) $(if $(ASSIGNMENTS),--assignments=$(ASSIGNMENTS)) \
		$(if $(USERS),--users=$(USERS))
	@$(if $(ONLY),,$(MAKE) -s bench-local)
	@$(if $(ONLY),exit 0;) $(REACHABLE) { grep -rlE --include='*_test.go' --exclude-dir='.?*' '^func Benchmark' . || true; } | \
		xargs -r dirname | sort -u | xargs -r go test -run '^$$' -bench . -benchmem

.PHONY: bench-scale
bench-scale: deps build ## measure latency and WAL on an empty and a large cluster, with background jobs; keeps the large cluster in DIR; options: ASSIGNMENTS=20000000 EACH=60s ROUNDS=3 DIR=/var/tmp/xpd-bench-scale ONLY=import|fill XPD=other-binary
	@$(REACHABLE) XPD_BENCH=scale go test -count=1 -v -timeout 3h -run '^TestScale$$' ./simulation/speed

.PHONY: bench-compare
bench-compare: deps build ## compare latency and throughput with those of another xpd, in alternating bursts; options: XPD=other-binary ROUNDS=30 ONLY=returning
	@$(REACHABLE) CGO_ENABLED=0 XPD_BENCH=compare XPD='$(abspath $(XPD))' go test -count=1 -v -timeout 1h -run '^TestBesideBaseline$$' ./simulation/speed

.PHONY: bench-outage
bench-outage: deps build ## measure requests before, while and after both standbys hang for a minute
	@$(REACHABLE) XPD_BENCH=outage go test -count=1 -v -run '^TestOutage$$' ./simulation/speed

.PHONY: bench-endpoints
bench-endpoints: deps engine ## as root, measure the overhead, errors and pauses of the endpoints beside direct connections; options: ROUNDS=5
	@scripts/install-deps.sh endpoints
	@$(REACHABLE) XPD_BENCH=endpoints ROUNDS=$(ROUNDS) go test -count=1 -v -timeout 1h -run '^TestSpeed$$' ./simulation/endpoints

.PHONY: bench-layouts
bench-layouts: deps ## compare the WAL per row of table layouts for random keys, including merges
	@XPD_BENCH=layouts go test -count=1 -v -run '^TestLayouts$$' ./simulation/speed

.PHONY: bench-local
bench-local: deps build ## the part of bench that compares the time and memory of local evaluation with flagd's
	@$(REACHABLE) CGO_ENABLED=0 go build -C simulation/peers -o '$(CURDIR)/bin/inprocess' ./inprocess
	@$(REACHABLE) exec bin/inprocess bin/xpd

.PHONY: bench-failover
bench-failover: deps build ## as root: measure how long writes pause, in 20 rounds of each fault; options: ROUNDS= SOAK=30m ONLY=F8 (F8 is host loss)
	@$(REACHABLE) bin/xpd bench-failover $(if $(ROUNDS),--rounds=$(ROUNDS)) $(if $(ONLY),--only='$(ONLY)') $(if $(SOAK),--soak=$(SOAK))

.PHONY: bench-versions
bench-versions: ## as root: measure the write pauses of a failover and a switchover with PostgreSQL 15, 17 and 18; options: ROUNDS=
	@for pg in 15 17 18; do echo "PostgreSQL $$pg"; \
		if [ -d /usr/lib/postgresql/$$pg ]; then XPD_PG_BIN=/usr/lib/postgresql/$$pg/bin $(MAKE) -s bench-failover ONLY=F1,switchover; \
		else $(MAKE) -s bench-failover ONLY=F1,switchover PG=$$pg; fi; done

.PHONY: bench-upgrade
bench-upgrade: deps build ## as root: measure the write pauses of an upgrade from PostgreSQL 15 to 17 and of its rollback, under load; options: GB=1
	@$(REACHABLE) CGO_ENABLED=0 go test -c -o bin/versions/test ./simulation/versions
	@XPD_WITH_15=yes scripts/in-debian.sh $(or $(TO),17) env XPD_BENCH=upgrade GB=$(or $(GB),1) XPD_TEST_PROGRAM='$(CURDIR)/bin/xpd' \
		bin/versions/test -test.v -test.timeout 2h -test.run '^TestSpeed'

.PHONY: bench-report
bench-report: deps build ## measure the reports of ten concurrent experiments under load, beside one DuckDB query; options: UNITS=500000 EACH=12m ONLY= DIR=
	@$(REACHABLE) XPD_BENCH=reports go test -count=1 -v -timeout 3h -run '^TestReports$$' ./simulation/speed

.PHONY: bench-console
bench-console: deps engine ## measure the response time and size of each console page; options: EXPERIMENTS=1000 UNITS=10000000
	@XPD_BENCH=console EXPERIMENTS=$(EXPERIMENTS) UNITS=$(UNITS) go test -count=1 -v -timeout 2h -run '^TestSpeed$$' ./console

.PHONY: bench-feed
bench-feed: deps engine ## compare the speed of a feed with xpd import of the same file; options: LINES=500000
	@$(REACHABLE) XPD_BENCH=feed LINES=$(LINES) go test -count=1 -v -timeout 1h -run '^TestSpeed$$' ./simulation/feeds

.PHONY: bench-tracking
bench-tracking: deps build ## measure the cost of xpd.track with pgbench, and the throughput of draining
	@$(REACHABLE) XPD_BENCH=tracking go test -count=1 -v -run '^TestTrackingSpeed$$' ./simulation/declarative

.PHONY: bench-recommend
bench-recommend: deps build ## measure model training and recommendation requests on a cluster; options: UNITS=100000 ITEMS=20000; BASKETS=file.csv.gz measures the models' hit rate on those baskets instead
	@$(REACHABLE) XPD_BENCH=recommend UNITS=$(UNITS) ITEMS=$(ITEMS) BASKETS='$(abspath $(BASKETS))' go test -count=1 -v -timeout 1h \
		$(if $(BASKETS),-run '^TestBaskets$$' ./recommend,-run '^TestSpeed$$' ./simulation/tastes)

.PHONY: bench-warehouse
bench-warehouse: deps engine ## measure the same reports from PostgreSQL and from ClickHouse; options: UNITS=10000,1000000 PG_LIMIT=30s
	@scripts/install-deps.sh clickhouse
	@$(REACHABLE) XPD_BENCH=warehouse UNITS=$(UNITS) go test -count=1 -v -timeout 2h -run '^TestSpeed$$' ./simulation/warehouse

.PHONY: bench-import
bench-import: deps engine ## measure an import of five million events, and the wait for the first report
	@$(REACHABLE) XPD_BENCH=import go test -count=1 -v -timeout 1h -run '^TestSpeed_' ./cmd/xpd

.PHONY: bench-adoption
bench-adoption: deps build ## measure the pauses of an adoption and a release; options: GB="1 5"
	@$(REACHABLE) XPD_BENCH=adoption GB='$(GB)' go test -count=1 -v -timeout 1h -run '^TestSpeed$$' ./simulation/adoption

.PHONY: bench-backup
bench-backup: deps engine s3-server ## as root: compare the speed of a backup and a restore with cp of the same files; options: GB=5
	@scripts/install-deps.sh servers
	@$(REACHABLE) XPD_BENCH=backup GB=$(or $(GB),5) PATH="$$PATH:$(TOOLS)" go test -count=1 -v -timeout 1h -run '^TestSpeed$$' ./simulation/backups

.PHONY: bench-pipeline
bench-pipeline: deps engine s3-server ## as root: measure how much a sink slows the assignment of new units, and compare export throughput with a plain COPY
	@scripts/install-deps.sh servers
	@$(REACHABLE) XPD_BENCH=pipeline PATH="$$PATH:$(TOOLS)" go test -count=1 -v -timeout 1h -run '^TestSpeed_' ./simulation/sinks

.PHONY: bench-stats
bench-stats: deps engine ## simulate the sample size and the error rate of each statistical test; XPD_TEST_DATA adds a real shop
	@XPD_BENCH=stats go test -count=1 -v -timeout 1h -run '^Test(Calibration_.*|Retail_.*|Tuning_.*|Rules_controlErrorRate|Plan_typeIErrorWithDelayedOutcomes|KnownEffects)$$' ./report/internal/analysis ./console

.PHONY: bench-tuning
bench-tuning: deps build ## compare PostgreSQL settings side by side; takes at most 15 minutes; options: ONLY=partial-index ROUNDS=6 EACH=45s
	@$(if $(and $(RECORD),$(ONLY)),$(error RECORD saves a complete run and cannot be combined with ONLY))
	@$(REACHABLE) $(if $(RECORD),,exec) bin/xpd bench-tuning $(if $(ONLY),--only='$(ONLY)') $(if $(ROUNDS),--rounds=$(ROUNDS)) $(if $(EACH),--each=$(EACH)) \
		$(if $(RECORD),--json >bin/measured.json && mv bin/measured.json tuning/ && go test ./tuning/tuningbench ./cmd/pgctl -run '^Test(Page.*|Tune)$$' -update)

.PHONY: clean
clean: ## remove the build output in bin/; keeps .local/ (data) and .tools/
	rm -rf bin

endif
