# Holdfast. "make help" lists the targets; docs/internals/testing.md describes the other commands.

GO       ?= go
FUZZTIME ?= 10s
OUT      ?= bin/guest.wasm
TESTARGS ?=
# Additional build tags for tests, such as "gate,nightly".
TAGS     ?=

# "make race" tests the server. "make integration" tests all other packages that have tests with the tag "gate" or "nightly",
# and the kernel, whose longest tests do not run with the race detector.
RACE_PKGS    = . ./httpd/... ./internal/... ./node/... ./wal/... ./transport/... ./jepsen ./jepsen/etcdv2 ./kernel/... ./cmd/holdfast/internal/...
TAGGED_PKGS  = $(sort $(shell grep -rlE --include='*_test.go' --exclude-dir='.?*' '^//go:build.*(gate|nightly)' . | sed 's|/[^/]*$$||'))
SIM_PKGS     = $(filter ./kernel ./sim% ./cmd/holdfast-sim ./cmd/internal/lint ./docs/%,$(TAGGED_PKGS))
PROCESS_PKGS = $(filter-out $(RACE_PKGS:/...=%) $(SIM_PKGS) ./cmd/holdfast ./jepsen/external/%,$(TAGGED_PKGS))

.DEFAULT_GOAL := help
# Each target uses all CPUs, and tests with real timeouts must not compete with a build.
.NOTPARALLEL:
.PHONY: help build simulator demo console dist run cluster test check nightly lint race integration fuzz sim guest bench faults alerts patroni soak etcd35 etcd37 etcdv3 release clean

help: ## list the available targets
	@awk -F ':.*## ' '/^[a-z0-9 ]+:.*## /{printf "  make %-13s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# Builds are reproducible: the same commit produces identical binaries in any directory.
BUILDFLAGS = $(COMPILE) -buildvcs=auto -o bin/
# All targets compile with the same settings, so that they share the build cache. Omitting debugging information and
# raising GOGC shorten compilation. For a debugger, use: make build COMPILE=
COMPILE    = -trimpath -gcflags=all=-dwarf=false
TOOL       = CGO_ENABLED=0 GOGC=400 GOFLAGS="$$($(GO) env GOFLAGS) $(COMPILE)"
BUILD      = $(TOOL) $(GO) build $(BUILDFLAGS)
GOTOOL     = $(GO) tool -modfile=.ci/tools/go.mod

build: simulator ## build all executables into bin/
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-bench ./cmd/holdfast-jepsen

simulator:
	@echo "building bin/holdfast-sim (a few minutes the first time)"
	@$(GO) mod download github.com/tetratelabs/wazero
	@$(TOOL) GOOS= GOARCH= $(GO) run -exec 'env GOOS=$(GOOS) GOARCH=$(GOARCH)' ./sim/hostbuild $(BUILDFLAGS) ./cmd/holdfast-sim

# The version is defined in the source. MAINTAINER appears in the packages; use the form "Name <address>".
VERSION     = $(shell sed -n 's/^const Version = "\(.*\)"/\1/p' cmd/internal/program/version.go)
MAINTAINER ?= Holdfast maintainers

dist: ## build archives, .deb and .rpm packages, SBOMs and checksums into dist/ (needs goreleaser and syft)
	@hash goreleaser syft || { echo "install goreleaser and syft first; see docs/getting-started/install.md"; exit 1; }
	$(TOOL) GOOS= GOARCH= GO='$(GO)' .ci/package/generate bin/share
	$(TOOL) VERSION='$(VERSION)' MAINTAINER='$(MAINTAINER)' goreleaser release --config .ci/package/goreleaser.yaml --snapshot --clean

console: ## rebuild httpd/console/dist after changing the web console (needs npm)
	cd httpd/console/web && npm ci --ignore-scripts && npm run format && npm run check && npm run build

# Build only the daemon, because the tools would double the build time.
run: ## build and run a single node on 127.0.0.1:2379
	$(BUILD) ./cmd/holdfast
	exec bin/holdfast agent

cluster: ## run a local three-node cluster (stop it with Ctrl-C)
	$(BUILD) ./cmd/holdfast
	exec .ci/cluster

# Like TOOL, but without GOGC, so that the daemons in the gate pace the garbage collector as in production.
TESTENV   = CGO_ENABLED=$(if $(filter -race,$(TESTARGS)),1,0) GOFLAGS="$$($(GO) env GOFLAGS) $(COMPILE)"
TESTFLAGS = -toolexec 'env GOGC=400' -vet=off $(TESTARGS)
# By default, every process that a test starts would sleep for a second when it exits.
RACE      = $(TESTENV) GORACE=atexit_sleep_ms=0 GO='$(GO)' .ci/race

# wal is slow and sorts last, so it would otherwise run alone at the end.
test: ## run the tests that need only Go (about 5 minutes the first time)
	$(TESTENV) GOGC=400 $(GO) test -tags '$(TAGS)' $(TESTFLAGS) ./wal ./...

check: test lint race sim ## run all checks required for a change (about 20 minutes)
	$(MAKE) integration

nightly: test lint sim ## run make check and the tests that need etcd 3.4, rclone or a second simulator build
	$(MAKE) race TAGS=nightly
	$(MAKE) integration TAGS=nightly
	.ci/reproducible

lint: ## run gofmt, vet, staticcheck and the repository rules
	@unformatted=$$(gofmt -l $$(find . -name '*.go' -not -path './.*')); \
	  test -z "$$unformatted" || { echo "these files are not formatted; run gofmt -w on them:"; echo "$$unformatted"; exit 1; }
	$(TOOL) $(GO) vet -tags gate,nightly,lint,faults,patroni ./...
	$(TOOL) $(GOTOOL) staticcheck -tags gate,nightly,lint,faults,patroni ./...
	$(TOOL) $(GO) -C jepsen/external vet -tags gate,nightly ./...
	staticcheck=$$($(TOOL) $(GOTOOL) -n staticcheck) && cd jepsen/external && $(TOOL) $$staticcheck -tags gate,nightly ./...
	$(TOOL) $(GO) test -tags lint -vet=off -count=1 ./cmd/internal/lint

race: ## test the server with the race detector
	$(RACE) -tags gate,$(TAGS) $(TESTFLAGS) $(RACE_PKGS)

# Real processes have real timeouts, so no compiler may compete with them. Everything is built first: "go run" caches the
# daemons, and "go test -o" reuses the binaries of "go test -c". The console's test runs alone, because it builds the console.
# The other tests mostly wait, so several of them share a CPU.
PROCESS_TESTFLAGS = -tags gate,$(TAGS) -o '$(CURDIR)/bin/tests/' -ldflags=-w -parallel 8 $(TESTFLAGS)

integration: ## test the simulator, and then real processes (see docs/internals/testing.md)
	$(TESTENV) $(GO) test -tags gate,$(TAGS) $(TESTFLAGS) $(SIM_PKGS)
	$(TOOL) $(GO) run -exec true ./cmd/holdfast
	$(TOOL) $(GO) run -exec true -tags faults ./cmd/holdfast
	$(TESTENV) $(GO) test -c $(PROCESS_TESTFLAGS) $(PROCESS_PKGS)
	$(TESTENV) $(GO) test -p 3 $(PROCESS_TESTFLAGS) $(PROCESS_PKGS)
	$(TESTENV) $(GO) -C jepsen/external test -c $(PROCESS_TESTFLAGS) ./...
	$(TESTENV) $(GO) -C jepsen/external test -p 1 $(PROCESS_TESTFLAGS) ./...
	$(RACE) $(PROCESS_TESTFLAGS) -parallel 4 ./cmd/holdfast

fuzz: ## run every fuzz target for FUZZTIME (default 10s)
	@grep -rn --include='*_test.go' -o '^func Fuzz[A-Za-z0-9_]*' . | \
	  sed 's|^\(.*\)/[^/]*:[0-9]*:func \(.*\)$$|\1 \2|' | sort | \
	  while read -r dir target; do \
	    echo "$$dir $$target"; \
	    $(GO) test -tags gate -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) "$$dir" || exit 1; \
	  done

# go list downloads the dependencies of the guest, which must be present before they can be patched.
demo: simulator ## watch the simulator find, shrink and explain a real Raft bug (about 5 minutes)
	@GOOS=wasip1 GOARCH=wasm $(GO) list -deps ./sim/guest >/dev/null
	@bin/holdfast-sim demo

sim: guest ## run cluster simulations with fault injection (about 2 minutes)
	bin/holdfast-sim sweep --preset quick

guest: build ## build the simulator guest into OUT; use OVERLAY and MODFILE to inject bugs
	bin/holdfast-sim guest --out $(OUT) $(if $(OVERLAY),--overlay $(OVERLAY)) $(if $(MODFILE),--modfile $(MODFILE))

bench: build ## benchmark against etcd (about 7 minutes)
	bin/holdfast-bench run

# The packages share golden files, so they run one at a time. internal/golden checks the examples of the others.
.PHONY: golden
golden: ## regenerate the golden files of the storage and wire formats (see CONTRIBUTING.md)
	$(TOOL) $(GO) test -p 1 -vet=off $(sort $(dir $(shell grep -rl '"holdfast/internal/golden"' ./kernel ./node ./transport ./wal))) \
	  ./internal/golden -run '^TestFormat' -rewrite

# PREVIOUS is the latest release before this commit. Until there is one, it is a commit with the formats of 0.1.0.
PREVIOUS ?= $(shell git describe --tags --abbrev=0 --match 'v[0-9]*' HEAD^ 2>/dev/null || echo c7f008a2)

.PHONY: upgrade
upgrade: ## test a rolling upgrade from the commit PREVIOUS, and a rollback, under load (about 5 minutes)
	rm -rf .cache/previous
	git clone --quiet --shared --no-checkout . .cache/previous
	commit=$$(git rev-parse --verify '$(PREVIOUS)^{commit}') && git -C .cache/previous checkout --quiet --detach $$commit
	$(TOOL) $(GO) -C .cache/previous build -o '$(CURDIR)/bin/holdfast-previous' ./cmd/holdfast
	rm -rf .cache/previous
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-jepsen
	bin/holdfast-jepsen run --preset upgrade --previous bin/holdfast-previous $(TESTARGS)

faults: ## build the daemon with disk fault injection, for holdfast-jepsen
	$(TOOL) $(GO) build -tags faults -o bin/holdfast-faults ./cmd/holdfast

alerts: ## check and test the Prometheus alerting rules (needs promtool)
	promtool check rules deploy/monitoring/alerts.yaml
	promtool test rules deploy/monitoring/alerts_test.yaml

patroni: etcd37 ## kill and stall members while Patroni uses them (needs root; see docs/internals/testing.md)
	$(GO) test -tags patroni -count=1 -timeout 0 -v -run TestPrimarySurvives ./jepsen/patroni $(TESTARGS)

# The mounts disappear with their namespace, even if the test is killed.
soak: etcd37 faults ## inject faults for an hour while Kubernetes and Patroni use Holdfast and etcd (needs root; see docs/internals/testing.md)
	$(BUILD) ./cmd/holdfast
	$(TESTENV) $(GO) -C jepsen/external/etcd37 test -tags soak -exec 'unshare --mount' -vet=off -count=1 -timeout 0 -parallel 2 -v \
	  ./apiserver -run TestApplicationsSurviveFaults $(TESTARGS)

# These are separate modules, to keep etcd's server out of Holdfast's go.mod.
etcd35: ## build etcd 3.5 and etcdutl from source, for holdfast-bench and make etcdv3
	CGO_ENABLED=0 $(GO) -C jepsen/external/etcd35 build -trimpath -o ../../../bin/etcd35 .
	CGO_ENABLED=0 $(GO) -C jepsen/external/etcd35 build -trimpath -o ../../../bin/etcdutl35 go.etcd.io/etcd/etcdutl/v3

etcd37: ## build etcd 3.7, etcdctl and etcdutl from source, for holdfast-bench and make etcdv3
	CGO_ENABLED=0 $(GO) -C jepsen/external/etcd37 build -trimpath -o ../../../bin/etcd37 go.etcd.io/etcd/server/v3
	CGO_ENABLED=0 $(GO) -C jepsen/external/etcd37 build -trimpath -o ../../../bin/etcdctl37 go.etcd.io/etcd/etcdctl/v3
	CGO_ENABLED=0 $(GO) -C jepsen/external/etcd37 build -trimpath -o ../../../bin/etcdutl37 go.etcd.io/etcd/etcdutl/v3

# The packages run one at a time, because the robustness suite uses fixed ports and requires a minimum request rate.
etcdv3: etcd35 etcd37 faults ## test the v3 API with etcd 3.7, Kubernetes and other clients (needs root; see docs/internals/testing.md; about 40 minutes)
	$(BUILD) ./cmd/holdfast
	$(TESTENV) $(GO) -C jepsen/external/etcd37 vet -tags soak ./...
	$(TESTENV) $(GO) -C jepsen/external/etcd37 test -p 1 -vet=off -count=1 -timeout 1h -v ./... $(TESTARGS)

release: guest faults ## run all checks required for a release (many hours)
	$(MAKE) nightly alerts demo
	bin/holdfast-sim mutants
	bin/holdfast-sim sweep --preset release
	bin/holdfast-jepsen all
	bin/holdfast-jepsen run --time 10m --tls --auth --gossip --agents 2
	for preset in network members stops restore backups powercut soak; do bin/holdfast-jepsen run --preset $$preset || exit 1; done
	$(GO) test -tags gate -count=3 -parallel 8 -timeout 1h ./jepsen/script -slow
	$(MAKE) etcdv3
	$(MAKE) soak
	$(MAKE) patroni
	$(MAKE) patroni TESTARGS='-run MemberKills -secured'
	$(MAKE) patroni TESTARGS="-run TestMigrationKeepsPrimary"
	$(MAKE) patroni TESTARGS="-run TestSnapshotMovesToHoldfastAndBack"
	$(MAKE) patroni TESTARGS="-run TestRevertKeepsPrimary"
	$(MAKE) patroni TESTARGS='-run MemberKills -secured -v3'
	bin/holdfast-bench run --only .
	bin/holdfast-bench run --against bin/etcd37 --only '^v3/|^latency/|^large/'

clean: ## remove bin/, dist/ and .cache/, including the data of make cluster
	rm -rf bin dist .cache
