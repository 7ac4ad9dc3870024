# Holdfast. "make help" lists the targets; docs/internals/testing.md describes the other commands.

GO       ?= go
FUZZTIME ?= 10s
OUT      ?= bin/guest.wasm
TESTARGS ?=
# Additional build tags for tests, such as "gate,nightly".
TAGS     ?=
NIGHTLY   = $(findstring nightly,$(TAGS))

# "make race" tests the server. "make integration" tests all other packages that have tests with the tag "gate" or "nightly",
# and the kernel, whose longest tests do not run with the race detector.
RACE_PKGS    = . ./httpd/... ./internal/... ./node/... ./wal/... ./transport/... ./cmd/holdfast/internal/...
# Only one test of the kernel is concurrent, and the workloads are not shipped, so these packages need the race detector only nightly.
RACE_PKGS   += $(if $(NIGHTLY),./kernel/... ./jepsen ./jepsen/etcdv2)
TAGGED_PKGS  = $(sort $(shell grep -rlE --include='*_test.go' --exclude-dir='.?*' '^//go:build.*(gate|nightly)' . | sed 's|/[^/]*$$||'))
SIM_PKGS     = $(filter ./kernel ./sim% ./cmd/holdfast-sim ./cmd/internal/lint ./docs/%,$(TAGGED_PKGS))
PROCESS_PKGS = $(filter-out $(RACE_PKGS:/...=%) $(SIM_PKGS) ./cmd/holdfast ./jepsen/external/%,$(TAGGED_PKGS))

.DEFAULT_GOAL := help
# Each target uses all CPUs, and tests with real timeouts must not compete with a build.
.NOTPARALLEL:
.PHONY: help run cluster demo build simulator guest faults etcd35 etcd37 console dist clean
.PHONY: test check nightly lint race integration fuzz sim golden alerts packages upgrade jepsen hostile etcdv3 patroni bench large soak release

help:
	@echo 'Durations are for two CPU cores. docs/internals/testing.md describes the tests and the tools that they need.'
	@awk -F ':.*## ' '/^##@/{print "\n" substr($$0, 5)} /^[a-z0-9%-]+:.*## /{sub(/%/, "STAGE", $$1); printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
	@echo '  The stages are: $(STAGES)'

# Builds are reproducible: the same commit produces identical binaries in any directory.
BUILDFLAGS = $(COMPILE) -buildvcs=auto -o bin/
# All targets compile with the same settings, so that they share the build cache. Omitting debugging information and
# raising GOGC shorten compilation. For a debugger, use: make build COMPILE=
COMPILE    = -trimpath -gcflags=all=-dwarf=false
TOOL       = CGO_ENABLED=0 GOGC=400 GOFLAGS="$$($(GO) env GOFLAGS) $(COMPILE)"
BUILD      = $(TOOL) $(GO) build $(BUILDFLAGS)
GOTOOL     = $(GO) tool -modfile=.ci/tools/go.mod

##@ Try Holdfast

# Build only the daemon, because the tools would double the build time.
run: ## build and run a single node on 127.0.0.1:2379
	$(BUILD) ./cmd/holdfast
	exec bin/holdfast agent

cluster: ## run a local three-node cluster (stop it with Ctrl-C)
	$(BUILD) ./cmd/holdfast
	exec .ci/cluster

# go list downloads the dependencies of the guest, which must be present before they can be patched.
demo: simulator ## watch the simulator find, shrink and explain a real Raft bug (about 5 minutes)
	@GOOS=wasip1 GOARCH=wasm $(GO) list -deps ./sim/guest >/dev/null
	@bin/holdfast-sim demo

##@ Build

build: simulator ## build holdfast, holdfast-sim, holdfast-bench and holdfast-jepsen into bin/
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

guest: build ## build the simulator guest into OUT; use OVERLAY and MODFILE to inject bugs
	bin/holdfast-sim guest --out $(OUT) $(if $(OVERLAY),--overlay $(OVERLAY)) $(if $(MODFILE),--modfile $(MODFILE))

faults: ## build the daemon with disk fault injection, for holdfast-jepsen
	$(TOOL) $(GO) build -tags faults -o bin/holdfast-faults ./cmd/holdfast

# These are separate modules, to keep etcd's server out of Holdfast's go.mod.
etcd35: ## build etcd 3.5 and etcdutl from source, for holdfast-bench and make etcdv3
	CGO_ENABLED=0 $(GO) -C jepsen/external/etcd35 build -trimpath -o ../../../bin/etcd35 .
	CGO_ENABLED=0 $(GO) -C jepsen/external/etcd35 build -trimpath -o ../../../bin/etcdutl35 go.etcd.io/etcd/etcdutl/v3

etcd37: ## build etcd 3.7, etcdctl and etcdutl from source, for holdfast-bench and make etcdv3
	CGO_ENABLED=0 $(GO) -C jepsen/external/etcd37 build -trimpath -o ../../../bin/etcd37 go.etcd.io/etcd/server/v3
	CGO_ENABLED=0 $(GO) -C jepsen/external/etcd37 build -trimpath -o ../../../bin/etcdctl37 go.etcd.io/etcd/etcdctl/v3
	CGO_ENABLED=0 $(GO) -C jepsen/external/etcd37 build -trimpath -o ../../../bin/etcdutl37 go.etcd.io/etcd/etcdutl/v3

clean: ## remove bin/, dist/ and .cache/, including the data of make cluster
	rm -rf bin dist .cache

##@ Test a change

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

nightly: test ## run make check and the tests that need etcd 3.4, rclone or a second simulator build (about 30 minutes)
	$(MAKE) lint sim race integration TAGS=nightly
	.ci/reproducible

# Two kinds of test code are linted only nightly, because they are small but need much compilation: the two files with
# the tag "faults", which changes wal and all that imports it, and the module jepsen/external.
LINT_TAGS = gate,nightly,lint,patroni,$(if $(NIGHTLY),faults)

lint: ## run gofmt, vet, staticcheck and the repository rules
	@unformatted=$$(gofmt -l $$(find . -name '*.go' -not -path './.*')); \
	  test -z "$$unformatted" || { echo "these files are not formatted; run gofmt -w on them:"; echo "$$unformatted"; exit 1; }
	$(TOOL) $(GO) vet -tags $(LINT_TAGS) ./...
	$(TOOL) $(GOTOOL) staticcheck -tags $(LINT_TAGS) ./...
ifneq ($(NIGHTLY),)
	$(TOOL) $(GO) -C jepsen/external vet -tags gate,nightly ./...
	staticcheck=$$($(TOOL) $(GOTOOL) -n staticcheck) && cd jepsen/external && $(TOOL) $$staticcheck -tags gate,nightly ./...
endif
	$(TOOL) $(GO) test -tags lint -vet=off -count=1 ./cmd/internal/lint

# These tests simulate minutes of virtual time, repeat a procedure many times, or copy large amounts of data. "make test" runs them,
# but the race detector makes them six to ten times slower, so they use it only nightly.
LONG_TESTS  = RestartOnSlowDisks|SlowVotersThatItNeeds|SlowFollowerServes|GraduallySlowerLeader|FlappingFollower|UpdatedPeerURLsStay
LONG_TESTS := $(LONG_TESTS)|LeavesSickMember|ReportsClusterHealth|InterruptedSalvageCan|InterruptedRestoreCan|PlanProperties
LONG_TESTS := $(LONG_TESTS)|OnSlowMachines|BurstsAreDelayed|OwnRequestLimits|LargeBuffersAreReleased

race: ## test the server with the race detector
	$(RACE) -tags gate,$(TAGS) $(TESTFLAGS) $(if $(NIGHTLY),,-skip '$(LONG_TESTS)') $(RACE_PKGS)
	$(RACE) -tags gate $(TESTFLAGS) -run TestViewsCanBeReadDuringApply ./kernel

# Real processes have real timeouts, so no compiler may compete with them. Everything is built first: "go run" caches the
# daemons, and "go test -o" reuses the binaries of "go test -c". The console's test runs alone, because it builds the console.
# The other tests mostly wait, so several of them share a CPU.
PROCESS_TESTFLAGS = -tags gate,$(TAGS) -o '$(CURDIR)/bin/tests/' -ldflags=-w -parallel 8 $(TESTFLAGS)

integration: ## test the simulator, and then real processes (see docs/internals/testing.md)
	$(TESTENV) GOGC=400 $(GO) test -tags gate,$(TAGS) $(TESTFLAGS) $(SIM_PKGS)
	$(TOOL) $(GO) run -exec true ./cmd/holdfast
	$(TOOL) $(GO) run -exec true -tags faults ./cmd/holdfast
	$(TESTENV) $(GO) test -c $(PROCESS_TESTFLAGS) $(PROCESS_PKGS)
	$(TESTENV) $(GO) test -p 3 $(PROCESS_TESTFLAGS) $(PROCESS_PKGS)
	$(TESTENV) $(GO) -C jepsen/external test -c $(PROCESS_TESTFLAGS) ./...
	$(TESTENV) $(GO) -C jepsen/external test -p 1 $(PROCESS_TESTFLAGS) ./...
	$(if $(NIGHTLY),$(RACE),$(TESTENV) $(GO) test) $(PROCESS_TESTFLAGS) -parallel 4 ./cmd/holdfast

fuzz: ## run every fuzz target for FUZZTIME (default 10s)
	@grep -rn --include='*_test.go' -o '^func Fuzz[A-Za-z0-9_]*' . | \
	  sed 's|^\(.*\)/[^/]*:[0-9]*:func \(.*\)$$|\1 \2|' | sort | \
	  while read -r dir target; do \
	    echo "$$dir $$target"; \
	    $(GO) test -tags gate -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) "$$dir" || exit 1; \
	  done

sim: guest ## run cluster simulations with fault injection (about 2 minutes)
	bin/holdfast-sim sweep --preset quick $(if $(NIGHTLY),--seeds 72)

# The packages share golden files, so they run one at a time. internal/golden checks the examples of the others.
golden: ## regenerate the golden files of the storage and wire formats (see CONTRIBUTING.md)
	$(TOOL) $(GO) test -p 1 -vet=off $(sort $(dir $(shell grep -rl '"holdfast/internal/golden"' ./kernel ./node ./transport ./wal))) \
	  ./internal/golden -run '^TestFormat' -rewrite

alerts: ## check and test the Prometheus alerting rules (needs promtool)
	promtool check rules deploy/monitoring/alerts.yaml
	promtool test rules deploy/monitoring/alerts_test.yaml

##@ Test a release

packages: alerts dist ## build and check the packages, including the alerting rules (about 10 minutes)
	.ci/package/check '$(VERSION)'

# PREVIOUS is the latest release before this commit. Until there is one, it is a commit with the formats of 0.1.0.
PREVIOUS ?= $(shell git describe --tags --abbrev=0 --match 'v[0-9]*' HEAD^ 2>/dev/null || echo fe6893b1)

upgrade: ## test a rolling upgrade from the commit PREVIOUS, and a rollback, under load (about 5 minutes)
	@echo 'upgrading from $(PREVIOUS); this needs a clone with the full history and the tags'
	rm -rf .cache/previous
	git clone --quiet --shared --no-checkout . .cache/previous
	commit=$$(git rev-parse --verify '$(PREVIOUS)^{commit}') && git -C .cache/previous checkout --quiet --detach $$commit
	$(TOOL) $(GO) -C .cache/previous build -o '$(CURDIR)/bin/holdfast-previous' ./cmd/holdfast
	rm -rf .cache/previous
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-jepsen
	bin/holdfast-jepsen run --preset upgrade --previous bin/holdfast-previous $(TESTARGS)

jepsen: faults ## test real processes with faults and operators' mistakes (needs root; about 15 minutes)
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-jepsen
	$(TESTENV) $(GO) test -tags gate -vet=off -count=1 -parallel 8 -timeout 1h ./jepsen/script -slow -bin '$(CURDIR)/bin'
	bin/holdfast-jepsen run --time 5m --tls --auth --gossip --agents 2
	bin/holdfast-jepsen run --time 1m --preset members
	bin/holdfast-jepsen run --time 1m --preset stops
	bin/holdfast-jepsen run --time 2m --preset powercut

hostile: ## attack a member with hostile clients (needs root; about 10 minutes)
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-jepsen
	bin/holdfast-jepsen hostile $(TESTARGS)

# The packages run one at a time, because the robustness suite uses fixed ports and requires a minimum request rate.
etcdv3: etcd35 etcd37 faults ## test the v3 API with etcd 3.7, Kubernetes and other clients (needs root; about 45 minutes)
	$(BUILD) ./cmd/holdfast
	$(TESTENV) $(GO) -C jepsen/external/etcd37 vet -tags soak ./...
	$(TESTENV) $(GO) -C jepsen/external/etcd37 test -p 1 -vet=off -count=1 -timeout 1h -v ./... $(TESTARGS)

patroni: etcd37 ## kill, stall and migrate members while Patroni uses them (needs root; about 25 minutes)
	$(TESTENV) $(GO) test -tags patroni -vet=off -count=1 -timeout 1h -v ./jepsen/patroni -secured $(TESTARGS)
	$(if $(TESTARGS),,$(MAKE) patroni TESTARGS='-run MemberKills -v3')

# A missed threshold does not prevent the remaining measurements.
BENCH = bin/holdfast-bench run --slices 5 --slice 1s --rounds 5

bench: etcd35 etcd37 ## compare with etcd, for docs/reference/performance.md (about 20 minutes)
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-bench
	status=0; \
	$(BENCH) --against bin/etcd35 --only '^load/|catch-up' || status=1; \
	$(BENCH) --against bin/etcd37 --only '^v3/|^latency/|failover|start|idle' || status=1; \
	$(BENCH) --against bin/etcd37 --only '^large/(old-revision|prefix-watches|deletion|values|leases)' --size 0.2 || status=1; \
	$(BENCH) --against bin/etcd37 --only '^large/backup' || status=1; \
	exit $$status

large: etcd37 ## compare stores of 0.5 to 2 GB with etcd (needs 16 GB of memory and 30 GB of disk space; about 35 minutes)
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-bench
	$(BENCH) --against bin/etcd37 --only '^large/(kubernetes|store|cluster)'

# The mounts disappear with their namespace, even if the test is killed.
soak: etcd37 faults ## inject faults under Kubernetes and Patroni, and restore the backup (needs root; about 65 minutes)
	$(BUILD) ./cmd/holdfast
	$(TESTENV) $(GO) -C jepsen/external/etcd37 test -tags soak -exec 'unshare --mount' -vet=off -count=1 -timeout 0 -parallel 2 -v \
	  ./apiserver -run TestApplicationsSurviveFaults $(TESTARGS)

# Each stage is a target. .ci/require lists the tools that it needs.
STAGES = nightly demo packages upgrade jepsen hostile etcdv3 patroni bench large soak

release: ## report missing tools, and run all stages (needs root; about 4 hours)
	@.ci/release $(STAGES)

release-%: ## run one stage; like make release, save its output and result in bin/release/
	@.ci/release $*
