# Holdfast. "make help" lists the targets; docs/internals/testing.md describes the other commands.

GO       ?= go
TESTARGS ?=

# All targets compile with the same flags, so that they share the build cache, and builds are reproducible. Omitting
# debugging information and raising the compiler's GOGC save time. For a debugger, use: make build COMPILE=
COMPILE = -trimpath -gcflags=all=-dwarf=false
export GOFLAGS     := $(shell $(GO) env GOFLAGS) $(COMPILE)
export CGO_ENABLED := $(if $(filter -race,$(TESTARGS)),1,0)
BUILD = GOGC=400 $(GO) build -buildvcs=auto -o bin/

.DEFAULT_GOAL := help
# Each target uses all CPUs, and tests with real timeouts must not compete with a build.
.NOTPARALLEL:
.PHONY: help run cluster sim demo etcd-bug build simulator guest faults console dist clean
.PHONY: test check nightly lint vulncheck race integration fuzz golden

help:
	@echo 'Durations are for two CPU cores. docs/internals/testing.md describes the tests and the tools that they need.'
	@awk -F ':.*## ' '/^##@/{print "\n" substr($$0, 5)} /^[a-z0-9%-]+:.*## /{sub(/%/, "STAGE", $$1); printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
	@echo '  The stages are: $(STAGES)'

##@ Try Holdfast

run: ## build and run a single node on 127.0.0.1:2379
	$(BUILD) ./cmd/holdfast
	exec bin/holdfast agent

cluster: ## run a local three-node cluster (stop it with Ctrl-C)
	$(BUILD) ./cmd/holdfast
	exec deploy/local-cluster

sim: guest ## simulate clusters under faults, and check their histories (about 2 minutes, after the build)
	bin/holdfast-sim sweep --preset quick

demo: simulator ## watch the simulator find, shrink and explain a real Raft bug (about 5 minutes)
	@bin/holdfast-sim demo

# The test must fail, and for the right reason.
etcd-bug: ## watch simtest find the data corruption of unmodified etcd 3.5.2 (about 5 minutes the first time)
	$(GO) -C docs/examples/etcd test -v -count=1 -timeout 1h 2>&1 | \
	  awk '{ print; fflush() } /seed [0-9]+: (invariant|history): / { found = 1 } END { exit !found }'

##@ Build

build: simulator ## build holdfast, holdfast-sim, holdfast-bench and holdfast-jepsen into bin/
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-bench ./cmd/holdfast-jepsen

simulator:
	@echo "building bin/holdfast-sim (a few minutes the first time)"
	@GOGC=400 GOOS= GOARCH= $(GO) run -exec 'env GOOS=$(GOOS) GOARCH=$(GOARCH)' ./sim/hostbuild -buildvcs=auto -o bin/ ./cmd/holdfast-sim

guest: simulator ## build the simulator, and the members and clients that it runs
	bin/holdfast-sim guest

faults: ## build the daemon with disk fault injection, for holdfast-jepsen
	GOGC=400 $(GO) build -tags faults -o bin/holdfast-faults ./cmd/holdfast

console: ## rebuild httpd/console/dist after changing the web console (needs npm)
	cd httpd/console/web && npm ci --ignore-scripts && npm run format && npm run check && npm run build

# The version is defined in the source. MAINTAINER appears in the packages; use the form "Name <address>".
VERSION     = $(shell sed -n 's/^const Version = "\(.*\)"/\1/p' cmd/internal/program/version.go)
MAINTAINER ?= Holdfast maintainers

dist: ## build archives, .deb and .rpm packages, the Helm chart, SBOMs and checksums into dist/ (needs goreleaser, syft and helm)
	@hash goreleaser syft helm || { echo "install goreleaser, syft and helm first; see docs/getting-started/install.md"; exit 1; }
	GOOS= GOARCH= GO='$(GO)' .ci/package/generate bin/share
	GOGC=400 VERSION='$(VERSION)' MAINTAINER='$(MAINTAINER)' goreleaser release --config .ci/package/goreleaser.yaml --snapshot --clean
	helm package deploy/chart --destination dist
	cd dist && shasum -a 256 holdfast-*.tgz >>SHA256SUMS

clean: ## remove bin/, dist/ and .cache/, including the data of make cluster
	rm -rf bin dist .cache

##@ Test a change

# Tests that are slow or need other programs have the build tag "gate" or "nightly". These three groups cover all packages
# except ./cmd/holdfast itself, which runs alone, and ./docs/..., which has no such tests.
TAGS         = gate
SERVER_PKGS  = . ./httpd/... ./internal/... ./node/... ./wal/... ./transport/... ./cmd/holdfast/internal/...
SIM_PKGS     = ./kernel/... ./sim/... ./cmd/holdfast-sim ./cmd/internal/...
PROCESS_PKGS = ./jepsen/... ./cmd/holdfast-bench ./cmd/holdfast-jepsen ./cmd/holdfast/acceptance

TESTFLAGS = -toolexec 'env GOGC=400' -vet=off $(TESTARGS)
# By default, every process that a test starts would sleep for a second when it exits.
RACE = CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(GO) test -race -tags $(TAGS) $(TESTFLAGS)

# The seeds of docs/examples/register take one or two seconds each.
EXAMPLE_SEEDS = 1-10

# wal is slow and sorts last, so it would otherwise run alone at the end.
test: ## run go test ./..., the fast tests that need only Go (about 5 minutes the first time)
	GOGC=400 SIMTEST=$(EXAMPLE_SEEDS) $(GO) test $(TESTFLAGS) ./wal ./...

check: test lint race sim integration ## run all checks required for a change (about 20 minutes)

# The console's packages include the linter and the type checker for all JavaScript.
NPM_PACKAGES = httpd/console/web/node_modules/.package-lock.json

$(NPM_PACKAGES): httpd/console/web/package-lock.json
	cd httpd/console/web && npm ci --ignore-scripts --no-audit --no-fund

lint: $(NPM_PACKAGES) ## run the linters and the repository rules (needs npm and shellcheck)
	@unformatted=$$(gofmt -l *.go */ .ci); \
	  test -z "$$unformatted" || { echo "these files are not formatted; run gofmt -w on them:"; echo "$$unformatted"; exit 1; }
	GOGC=400 $(GO) vet -tags $(TAGS),nightly,lint,patroni ./...
	GOGC=400 $(GO) tool -modfile=.ci/tools/go.mod staticcheck -tags $(TAGS),nightly,lint,patroni ./...
	$(GO) test -tags lint -vet=off -count=1 -timeout 30m ./cmd/internal/lint

vulncheck: ## look for known vulnerabilities in the dependencies and the installed Go release (needs the network)
	$(GO) tool -modfile=.ci/tools/go.mod govulncheck $(TESTARGS) ./...

# Only one test of the kernel is concurrent.
race: ## test the server with the race detector
	GOGC=400 $(RACE) $(SERVER_PKGS)
	$(RACE) -run TestViewsCanBeReadDuringApply ./kernel

# Real processes have real timeouts, so no compiler may compete with them. Everything is built first: "go run" caches the
# daemons, and "go test -o" reuses the binaries of "go test -c". The console's test runs alone, because it builds the console.
# The other tests mostly wait, so several of them share a CPU.
PROCESS_TESTFLAGS = -tags $(TAGS) -o '$(CURDIR)/bin/tests/' -ldflags=-w -parallel 8 $(TESTFLAGS)

integration: ## test the simulator, and then real processes (see docs/internals/testing.md)
	GOGC=400 $(GO) test -tags $(TAGS) -timeout 30m $(TESTFLAGS) $(SIM_PKGS)
	GOGC=400 $(GO) run -exec true ./cmd/holdfast
	GOGC=400 $(GO) run -exec true -tags faults ./cmd/holdfast
	$(GO) test -c $(PROCESS_TESTFLAGS) $(PROCESS_PKGS)
	$(GO) test -p 3 $(PROCESS_TESTFLAGS) $(PROCESS_PKGS)
	$(GO) -C jepsen/external test -c $(PROCESS_TESTFLAGS) ./...
	$(GO) -C jepsen/external test -p 1 $(PROCESS_TESTFLAGS) ./...
	$(GO) test $(PROCESS_TESTFLAGS) -parallel 4 ./cmd/holdfast

# The tag "faults" and the module jepsen/external have little code, but need much compilation.
nightly: TAGS = gate,nightly
nightly: EXAMPLE_SEEDS = 1-100
nightly: test race integration guest ## run make check and the tests that need etcd 3.4, rclone or more time (about 75 minutes)
	$(MAKE) lint TAGS=gate,faults
	$(GO) -C jepsen/external vet -tags $(TAGS) ./...
	staticcheck=$$($(GO) tool -modfile=.ci/tools/go.mod -n staticcheck) && cd jepsen/external && $$staticcheck -tags $(TAGS) ./...
	$(RACE) ./kernel/... ./jepsen ./jepsen/etcdv2
	$(RACE) -parallel 4 ./cmd/holdfast
	bin/holdfast-sim sweep --preset quick --seeds 72
	$(GO) test -tags gate,programs -timeout 2h $(TESTFLAGS) -run TestRealPrograms ./sim/simtest
	.ci/reproducible

FUZZTIME ?= 10s

# go test fuzzes only one target at a time.
fuzz: ## run every fuzz target for FUZZTIME (default 10s)
	@grep -ro --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | while IFS=': ' read -r file _ target; do \
	  echo "$$file $$target"; \
	  $(GO) test -tags gate -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) "$$(dirname $$file)" || exit 1; \
	done

# The packages share golden files, so they run one at a time. internal/golden checks the examples of the others.
golden: ## regenerate the golden files of the storage and wire formats (see CONTRIBUTING.md)
	GOLDEN=rewrite $(GO) test -p 1 -count=1 -vet=off -run '^TestFormat' ./kernel ./node/... ./transport/... ./wal ./internal/golden

include .ci/release.mk
