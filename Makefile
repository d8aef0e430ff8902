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

# Where Go's own installer puts it, for a shell that was not told.
export PATH := $(PATH):/usr/local/go/bin

# Go finds its caches through HOME, which a bare CI runner may not set.
ifeq ($(strip $(HOME)),)
export HOME := $(shell getent passwd "$$(id -u)" | cut -d: -f6)
endif

# So that checkouts share what they built, wherever they are: one of the release too.
export GOFLAGS := $(strip $(GOFLAGS) -trimpath)

# Git refuses to read a checkout that another user owns, and Go would refuse to
# build there, only because it cannot stamp the version.
ifneq ($(shell git -C '$(CURDIR)' rev-parse HEAD >/dev/null 2>&1 && echo ok),ok)
export GOFLAGS := $(strip $(GOFLAGS) -buildvcs=false)
endif

# As root, PostgreSQL runs as user postgres, who must reach what is made here even
# where the caller's umask is private.
REACHABLE := umask 022;

# With PG=17 or PG=18 root makes any target in the Debian that has that PostgreSQL.
ifneq ($(and $(filter command,$(origin PG)),$(PG)),)
.PHONY: $(or $(MAKECMDGOALS),build)
$(or $(MAKECMDGOALS),build):
	@scripts/in-debian.sh '$(PG)' make PG= $(patsubst test,test-postgres,$@)
else

# Where make run keeps its data. User postgres must be able to reach it: as root in
# a checkout below /root, name another folder.
LOCAL_DIR ?= .local

.PHONY: help
help: ## print this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-15s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))

.PHONY: deps
deps: ## install what is missing to run and test: PostgreSQL, a C compiler (Go is only checked)
	@scripts/install-deps.sh

.PHONY: build
build: ## build bin/xpd and bin/pgctl; static, so that they run on any host
	$(REACHABLE) CGO_ENABLED=0 go build -o bin/ ./cmd/...

.PHONY: package
package: ## build bin/xpd_VERSION_ARCH.deb for amd64 and arm64; VERSION=1.2.3 to choose
	@scripts/install-tool.sh '$(TOOLS)' github.com/goreleaser/nfpm/v2/cmd/nfpm $(NFPM)
	@NFPM='$(TOOLS)/nfpm' scripts/package.sh '$(VERSION)'

.PHONY: run
run: deps build ## run a three-node cluster on loopback, data in .local/ or LOCAL_DIR=folder; Ctrl-C stops it
	@$(REACHABLE) exec bin/xpd local --dir '$(LOCAL_DIR)'

.PHONY: demo
demo: deps build ## break a loaded cluster and count what was lost; RATE=300 SEED=1 to choose
	@$(REACHABLE) exec bin/xpd demo $(if $(RATE),--rate=$(RATE)) $(if $(SEED),--seed=$(SEED))

.PHONY: demo-pipeline
demo-pipeline: deps s3-server ## as root, feed four sinks under load, kill the primary and each sink in turn, and compare them all
	@scripts/install-deps.sh servers
	@$(REACHABLE) PATH="$$PATH:$(TOOLS)" go test -count=1 -v -timeout 20m -run '^TestDemo$$' ./simulation/sinks

.PHONY: demo-recommend
demo-recommend: deps build ## train models on purchases of known tastes, try them in an experiment, and print its report; SEED=1 to choose
	@$(REACHABLE) exec bin/xpd demo-recommend $(if $(SEED),--seed=$(SEED))

# scripts/test.sh defines which packages each suite has. docs/internals/testing.md describes the suites.

.PHONY: test
test: deps build gotestsum ## run the unit tests, the tests on real PostgreSQL and one failover under load; PG=17 or PG=18 chooses that version
	@scripts/install-deps.sh test
	@scripts/test.sh test

.PHONY: test-cluster
test-cluster: build gotestsum apidiff ## run the race detector, and the cluster, browser, Ansible and compatibility tests
	@scripts/install-deps.sh cluster
	@scripts/test.sh cluster

.PHONY: test-servers
test-servers: deps build gotestsum s3-server server-deps ## as root, with Docker: run the tests that need other programs' servers
	@scripts/install-tool.sh '$(TOOLS)' github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen $(OAPI_CODEGEN)
	@scripts/install-tool.sh '$(TOOLS)' github.com/ogen-go/ogen/cmd/ogen $(OGEN)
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
test-short: deps gotestsum ## run the tests of make test, without the slowest ones
	@scripts/test.sh short

.PHONY: screenshots
screenshots: deps ## take the pictures of the console in docs/images/, of a cluster with sample data
	@scripts/install-deps.sh cluster
	@mkdir -p docs/images
	@$(REACHABLE) XPD_SCREENSHOTS='$(CURDIR)/docs/images' go test -vet=off -count=1 -v -timeout 10m -run '^TestScreenshots$$' ./simulation

.PHONY: simulate
simulate: gotestsum ## play seeded histories of cluster control in a model; SEEDS=100000 FIRST=0 RUN=pattern to choose
	@scripts/test.sh simulate

.PHONY: faults
faults: deps build gotestsum ## break real processes and, as root, real hosts under load: one line per fault; RUN=pattern to choose; logs in bin/tests/faults/
	@scripts/test.sh faults

.PHONY: compat
compat: build gotestsum apidiff ## check that what worked with earlier releases still does: one line per check
	@scripts/install-deps.sh compat
	@scripts/test.sh compat

.PHONY: apidiff
apidiff:
	@scripts/install-tool.sh '$(TOOLS)' golang.org/x/exp/cmd/apidiff $(APIDIFF)

.PHONY: hosts
hosts: deps build gotestsum s3-server ## as root, with Docker: take a cluster on hosts of its own from nothing through all that its operators do, one through a bad week, two on Debian 13, and one through the loss of all hosts; over an hour, RUN=Journey to choose
	@scripts/install-deps.sh hosts
	@scripts/install-tool.sh '$(TOOLS)' github.com/goreleaser/nfpm/v2/cmd/nfpm $(NFPM)
	@scripts/test.sh hosts

.PHONY: backups
backups: deps build gotestsum s3-server ## run all backup and restore tests; PG=17 uses pgBackRest of Debian 13, PG=18 that of Debian testing; RUN=pattern to choose
	@$(if $(XPD_PG),,scripts/install-deps.sh backups)
	@scripts/test.sh backups

.PHONY: upgrades
upgrades: build gotestsum ## as root, take loaded clusters from PostgreSQL 15 to 17 and back, and kill the primary at each step; UNITS=1000000, RATE=150, RUN=killed, TO=18 to choose
	@scripts/test.sh upgrades

.PHONY: mutants
mutants: deps ## break each invariant on purpose and show which test notices; RUN=pattern to choose
	@$(REACHABLE) go build -o bin/mutants ./internal/mutants && exec bin/mutants -run '$(RUN)'

.PHONY: lint
lint: ## lint, vet and check the formatting; builds the linter on first use
	@scripts/install-tool.sh '$(TOOLS)' github.com/golangci/golangci-lint/v2/cmd/golangci-lint $(GOLANGCI_LINT)
	CGO_ENABLED=0 '$(TOOLS)'/golangci-lint run
	'$(TOOLS)'/golangci-lint fmt --diff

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

BENCH_ALL   := idle,runs,tail,table,curves,statements,bytes,growth,pauses,import
BENCH_PARTS := $(or $(ONLY),$(BENCH_ALL))

.PHONY: bench
bench: deps build ## measure a whole cluster (docs/reference/benchmarks.md), then run the Go benchmarks; ONLY=table EACH=10s RUNS= RATE= ROUNDS= LINES_IN= ASSIGNMENTS= to choose
	@$(REACHABLE) CGO_ENABLED=0 go build -C simulation/peers -o '$(CURDIR)/bin/peers' .
	@$(REACHABLE) bin/xpd bench --peers=bin/peers --only=$(BENCH_PARTS) $(if $(findstring curves,$(BENCH_PARTS)),--svg=bin/latency.svg) --rate=$(or $(RATE),500) \
		$(if $(EACH),--each=$(EACH)) $(if $(RUNS),--runs=$(RUNS)) $(if $(ROUNDS),--rounds=$(ROUNDS)) $(if $(LINES_IN),--lines=$(LINES_IN)) $(if $(ASSIGNMENTS),--assignments=$(ASSIGNMENTS))
	@$(if $(ONLY),,$(MAKE) -s bench-local)
	@$(if $(ONLY),exit 0;) $(REACHABLE) { grep -rlE --include='*_test.go' --exclude-dir='.?*' '^func Benchmark' . || true; } | \
		xargs -r dirname | sort -u | xargs -r go test -run '^$$' -bench . -benchmem

.PHONY: bench-local
bench-local: deps build ## the part of bench that measures decisions in a shop's process beside flagd's, in time and memory
	@$(REACHABLE) CGO_ENABLED=0 go build -C simulation/peers -o '$(CURDIR)/bin/inprocess' ./inprocess
	@$(REACHABLE) exec bin/inprocess bin/xpd

.PHONY: bench-failover
bench-failover: deps build ## as root, measure how long writes pause in 20 rounds of each loss; ROUNDS=, ONLY=F8, SOAK=30m to choose
	@$(REACHABLE) bin/xpd bench-failover $(if $(ROUNDS),--rounds=$(ROUNDS)) $(if $(ONLY),--only='$(ONLY)') $(if $(SOAK),--soak=$(SOAK))

.PHONY: bench-versions
bench-versions: ## as root, the pauses of a failover and a switchover with PostgreSQL 15, 17 and 18; ROUNDS= to choose
	@for pg in 15 17 18; do echo "PostgreSQL $$pg"; \
		if [ -d /usr/lib/postgresql/$$pg ]; then XPD_PG_BIN=/usr/lib/postgresql/$$pg/bin $(MAKE) -s bench-failover ONLY=F1,switchover; \
		else $(MAKE) -s bench-failover ONLY=F1,switchover PG=$$pg; fi; done

.PHONY: bench-upgrade
bench-upgrade: build ## as root, the pauses of an upgrade from PostgreSQL 15 to 17 and of its undoing, under load; GB=1 to choose
	@$(REACHABLE) CGO_ENABLED=0 go test -c -o bin/versions/test ./simulation/versions
	@XPD_WITH_15=yes scripts/in-debian.sh $(or $(TO),17) env XPD_BENCH=upgrade GB=$(or $(GB),1) XPD_TEST_PROGRAM='$(CURDIR)/bin/xpd' \
		bin/versions/test -test.v -test.timeout 2h -test.run '^TestSpeed'

.PHONY: bench-report
bench-report: deps ## measure reports of a large experiment, from its events and from kept sums; UNITS=10000000, EVENTS=10 of each to choose
	@XPD_BENCH=report UNITS=$(UNITS) EVENTS=$(EVENTS) go test -count=1 -v -timeout 2h -run '^TestSpeed$$' ./report

.PHONY: bench-console
bench-console: deps ## measure time and size of each page of the console; EXPERIMENTS=1000, UNITS=10000000 to choose
	@XPD_BENCH=console EXPERIMENTS=$(EXPERIMENTS) UNITS=$(UNITS) go test -count=1 -v -timeout 2h -run '^TestSpeed$$' ./console

.PHONY: bench-feed
bench-feed: deps ## measure a feed beside xpd import of the same file; LINES=500000 to choose
	@$(REACHABLE) XPD_BENCH=feed LINES=$(LINES) go test -count=1 -v -timeout 1h -run '^TestSpeed$$' ./simulation/feeds

.PHONY: bench-recommend
bench-recommend: deps build ## measure a training and answers on a cluster; UNITS=100000 ITEMS=20000 to choose; BASKETS=file.csv.gz: how often models find an item of its baskets instead
	@$(REACHABLE) XPD_BENCH=recommend UNITS=$(UNITS) ITEMS=$(ITEMS) BASKETS='$(abspath $(BASKETS))' go test -count=1 -v -timeout 1h \
		$(if $(BASKETS),-run '^TestBaskets$$' ./recommend,-run '^TestSpeed$$' ./simulation/tastes)

.PHONY: bench-warehouse
bench-warehouse: deps ## measure the same reports from PostgreSQL and from ClickHouse; UNITS=10000,1000000 to choose the sizes
	@scripts/install-deps.sh clickhouse
	@$(REACHABLE) XPD_BENCH=warehouse UNITS=$(UNITS) go test -count=1 -v -timeout 2h -run '^TestSpeed$$' ./simulation/warehouse

.PHONY: bench-import
bench-import: deps ## measure an import of five million events beside kept sums, and the wait for the first report
	@$(REACHABLE) XPD_BENCH=import go test -count=1 -v -timeout 1h -run '^TestSpeed_' ./cmd/xpd

.PHONY: bench-backup
bench-backup: deps s3-server ## as root, measure a backup and a restore beside cp of the same files; GB=5 to choose
	@scripts/install-deps.sh servers
	@$(REACHABLE) XPD_BENCH=backup GB=$(or $(GB),5) PATH="$$PATH:$(TOOLS)" go test -count=1 -v -timeout 1h -run '^TestSpeed$$' ./simulation/backups

.PHONY: bench-pipeline
bench-pipeline: deps s3-server ## as root, measure what a sink costs new units, and rows out beside a bare COPY
	@scripts/install-deps.sh servers
	@$(REACHABLE) XPD_BENCH=pipeline PATH="$$PATH:$(TOOLS)" go test -count=1 -v -timeout 1h -run '^TestSpeed_' ./simulation/sinks

.PHONY: bench-stats
bench-stats: ## simulate how many units each way to judge a result needs, and how often it is wrong
	@XPD_BENCH=stats go test -count=1 -v -timeout 30m -run '^Test(Rules_controlErrorRate|Plan_typeIErrorWithDelayedOutcomes|KnownEffects)$$' ./report/internal/analysis ./console

.PHONY: bench-tuning
bench-tuning: deps build ## measure whether settings of PostgreSQL help, side by side; at most 15 minutes; ONLY=partial-index, ROUNDS=6, EACH=45s to choose
	@$(if $(and $(RECORD),$(ONLY)),$(error RECORD keeps a whole run: leave out ONLY))
	@$(REACHABLE) $(if $(RECORD),,exec) bin/xpd bench-tuning $(if $(ONLY),--only='$(ONLY)') $(if $(ROUNDS),--rounds=$(ROUNDS)) $(if $(EACH),--each=$(EACH)) \
		$(if $(RECORD),--json >bin/measured.json && mv bin/measured.json tuning/ && go test ./tuning/tuningbench ./cmd/pgctl -run '^Test(Page.*|Tune)$$' -update)

.PHONY: clean
clean: ## remove what build made; keeps .local/ (data) and .tools/
	rm -rf bin

endif
