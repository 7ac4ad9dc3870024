# Holdfast. "make help" lists the targets; docs/development.md has the other commands.

GO       ?= go
FUZZTIME ?= 10s
OUT      ?= bin/guest.wasm
TESTARGS ?=
# "gate" adds the tests that only the gate runs: those that take long, and comparisons with the real etcd.
TAGS     ?=
# Packages that are tested at a time. Most tests wait for clocks and elections, not for a processor:
# that is also why eight tests of a package may run at a time.
PACKAGES  = $(shell echo $$((2 * $$(getconf _NPROCESSORS_ONLN))))
# Those that wait longest begin first: the others are compiled meanwhile.
WAITING   = ./kernel/replica ./kernel/cluster ./wal

# What the race detector runs on: all that runs goroutines, but for the tests that only drive other processes.
RACE_PKGS  = ./kernel/... ./wal/... ./transport/... ./httpd/... ./jepsen ./jepsen/process ./jepsen/load ./cmd/holdfast ./cmd/holdfast/internal/...
# What the simulator's guest is made of: it must build for WebAssembly too.
GUEST_PKGS = ./kernel/... ./wal/... ./transport/... ./httpd/...

.DEFAULT_GOAL := help
.PHONY: help build run cluster test check lint cross race fuzz sim guest bench faults etcd35 etcd36 release clean

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9 ]+:.*## /{printf "  make %-13s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# Nothing but the source and the commit goes into the programs: the same commit
# gives the same bytes in any directory.
BUILDFLAGS = -trimpath -buildvcs=auto -o bin/
BUILD      = CGO_ENABLED=0 $(GO) build $(BUILDFLAGS)

build: ## build the programs into bin/
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-bench ./cmd/holdfast-jepsen
	$(GO) mod download github.com/tetratelabs/wazero
	CGO_ENABLED=0 GOOS= GOARCH= $(GO) run -trimpath -exec 'env GOOS=$(GOOS) GOARCH=$(GOARCH)' ./sim/hostbuild $(BUILDFLAGS) ./cmd/holdfast-sim

# Only the daemon: the tools would take as long again.
run: ## build and start a store of one member on 127.0.0.1:2379
	$(BUILD) ./cmd/holdfast
	exec bin/holdfast agent

cluster: ## start three members on this machine; Ctrl-C stops them
	$(BUILD) ./cmd/holdfast
	exec .ci/cluster

# With the flags of BUILD, also for what tests build: no package is compiled twice. Compiling takes most of the time,
# and less if compiler and linker collect less garbage.
test: ## run the tests (a few minutes)
	CGO_ENABLED=$(if $(filter -race,$(TESTARGS)),1,0) GOFLAGS="$$($(GO) env GOFLAGS) -trimpath" \
	  $(GO) test -toolexec 'env GOGC=400' -p $(PACKAGES) -parallel 8 -vet=off -tags '$(TAGS)' $(TESTARGS) $(WAITING) ./...

check: lint cross race sim ## all that has to hold before a change is done (half an hour)
	$(MAKE) test TAGS=gate

lint: ## formatting, vet, staticcheck, and the house rules of lint_test.go
	@unformatted=$$(gofmt -l $$(find . -name '*.go' -not -path './.*')); \
	  test -z "$$unformatted" || { echo "not formatted, run gofmt -w:"; echo "$$unformatted"; exit 1; }
	$(GO) vet -tags gate,faults ./...
	GOOS=wasip1 GOARCH=wasm $(GO) vet $(GUEST_PKGS)
	$(GO) tool staticcheck -tags gate,faults ./...
	$(GO) test -count=1 .

# Without optimization, which costs time and finds no errors.
cross: ## check that the daemon compiles for 32 bits
	CGO_ENABLED=0 GOOS=linux GOARCH=arm $(GO) build -trimpath -gcflags='all=-N -l' -o /dev/null ./cmd/holdfast

race: ## tests under the race detector
	$(GO) test -race -tags '$(TAGS)' $(TESTARGS) $(RACE_PKGS)

fuzz: ## run every fuzz target for FUZZTIME (default 10s)
	@grep -rn --include='*_test.go' -o '^func Fuzz[A-Za-z0-9_]*' . | \
	  sed 's|^\(.*\)/[^/]*:[0-9]*:func \(.*\)$$|\1 \2|' | sort | \
	  while read -r dir target; do \
	    echo "$$dir $$target"; \
	    $(GO) test -tags gate -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) "$$dir" || exit 1; \
	  done

sim: guest ## simulate whole clusters under every fault: is it right? (two minutes)
	bin/holdfast-sim sweep --preset quick

guest: build ## build what the simulator runs; OVERLAY and MODFILE plant faults of your own, OUT is where it goes
	GOOS=wasip1 GOARCH=wasm $(GO) build $(GUEST_PKGS)
	bin/holdfast-sim guest --out $(OUT) $(if $(OVERLAY),--overlay $(OVERLAY)) $(if $(MODFILE),--modfile $(MODFILE))

bench: build ## compare with etcd under load: how fast is it? (a quarter of an hour)
	bin/holdfast-bench floors

faults: ## build the daemon that has the disk broken under it, for holdfast-jepsen
	CGO_ENABLED=0 $(GO) build -trimpath -tags faults -o bin/holdfast-faults ./cmd/holdfast

# Modules of their own: nothing of etcd enters Holdfast's go.mod.
etcd35 etcd36: ## build etcd 3.5 or 3.6 from its modules, for holdfast-bench
	@mkdir -p bin
	cd jepsen/versus/$@ && CGO_ENABLED=0 $(GO) build -trimpath -o ../../../bin/$@ .

release: guest faults ## all that has to hold before a release, in many hours
	$(MAKE) check
	bin/holdfast-sim sweep --preset release --resume bin/release-$$(git rev-parse --short HEAD).ledger
	bin/holdfast-jepsen all
	bin/holdfast-jepsen patroni --secured
	bin/holdfast-bench floors
	bin/holdfast-bench returning
	bin/holdfast-bench steady
	bin/holdfast-bench curves

clean: ## remove what was built; data directories stay
	rm -rf bin .cache
