# The stages of "make release", and the programs that only they need. The Makefile includes this file.

.PHONY: etcd35 etcd37 alerts packages upgrade jepsen hostile etcdv3 chart patroni bench large soak release

##@ Test a release

# These are separate modules, to keep etcd's server out of Holdfast's go.mod.
etcd35: ## build etcd 3.5 and etcdutl from source, for holdfast-bench and make etcdv3
	$(GO) -C jepsen/external/etcd35 build -o ../../../bin/etcd35 .
	$(GO) -C jepsen/external/etcd35 build -o ../../../bin/etcdutl35 go.etcd.io/etcd/etcdutl/v3

etcd37: ## build etcd 3.7, etcdctl and etcdutl from source, for holdfast-bench and make etcdv3
	$(GO) -C jepsen/external/etcd37 build -o ../../../bin/etcd37 go.etcd.io/etcd/server/v3
	$(GO) -C jepsen/external/etcd37 build -o ../../../bin/etcdctl37 go.etcd.io/etcd/etcdctl/v3
	$(GO) -C jepsen/external/etcd37 build -o ../../../bin/etcdutl37 go.etcd.io/etcd/etcdutl/v3

alerts: ## check and test the Prometheus alerting rules (needs promtool)
	promtool check rules deploy/monitoring/alerts.yaml
	promtool test rules deploy/monitoring/alerts_test.yaml

packages: alerts dist ## build and check the packages, including the alerting rules (about 10 minutes)
	.ci/package/check '$(VERSION)'
	.ci/package/emulate

# PREVIOUS is the latest release before this commit. Until one is tagged, it is the commit of 0.1.0.
PREVIOUS ?= $(shell git describe --tags --abbrev=0 --match 'v[0-9]*' HEAD^ 2>/dev/null || echo ca31158c)

upgrade: ## test a rolling upgrade from the commit PREVIOUS, and a rollback, under load (about 5 minutes)
	@echo 'upgrading from $(PREVIOUS); this needs a clone with the full history and the tags'
	rm -rf .cache/previous
	git clone --quiet --shared --no-checkout . .cache/previous
	commit=$$(git rev-parse --verify '$(PREVIOUS)^{commit}') && git -C .cache/previous checkout --quiet --detach $$commit
	$(GO) -C .cache/previous build -o '$(CURDIR)/bin/holdfast-previous' ./cmd/holdfast
	rm -rf .cache/previous
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-jepsen
	bin/holdfast-jepsen run --preset upgrade --previous bin/holdfast-previous $(TESTARGS)

jepsen: faults ## test real processes with faults and operators' mistakes (needs root; about 15 minutes)
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-jepsen
	$(GO) test -tags gate -vet=off -count=1 -parallel 8 -timeout 1h ./jepsen/script -slow -bin '$(CURDIR)/bin'
	bin/holdfast-jepsen run --time 5m --tls --auth --gossip --agents 2
	bin/holdfast-jepsen run --time 1m --preset members
	bin/holdfast-jepsen run --time 1m --preset stops
	bin/holdfast-jepsen run --time 2m --preset powercut

hostile: ## attack a member with hostile clients, also with a full store (needs root; about 25 minutes)
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-jepsen
	bin/holdfast-jepsen hostile $(TESTARGS)
	bin/holdfast-jepsen hostile --store 200 $(TESTARGS)

# The packages run one at a time, because the robustness suite uses fixed ports and requires a minimum request rate.
etcdv3: etcd35 etcd37 faults ## test the v3 API with etcd 3.7, Kubernetes and other clients (needs root; about 45 minutes)
	$(BUILD) ./cmd/holdfast
	$(GO) -C jepsen/external/etcd37 vet -tags soak,chart ./...
	$(GO) -C jepsen/external/etcd37 test -p 1 -vet=off -count=1 -timeout 1h -v ./... $(TESTARGS)

# To use Helm 3: make chart TESTARGS=-helm=/path/to/helm3
# bin/previous gets the program and the chart of the commit PREVIOUS.
chart: etcd37 ## run the Helm chart's procedures on a real kubelet (needs root; about 20 minutes)
	rm -rf bin/previous .cache/chart
	mkdir -p bin/previous .cache/chart
	git archive --output .cache/chart/source.tar '$(PREVIOUS)'
	tar -xf .cache/chart/source.tar -C .cache/chart
	$(GO) -C .cache/chart build -buildvcs=false -o '$(CURDIR)/bin/previous/holdfast' ./cmd/holdfast
	mv .cache/chart/deploy/chart bin/previous/chart
	rm -rf .cache/chart
	$(BUILD) ./cmd/holdfast
	$(GO) -C jepsen/external/etcd37 test -tags chart -vet=off -count=1 -timeout 1h -v ./apiserver -run TestChart $(TESTARGS)

patroni: etcd37 ## kill, stall and migrate members while Patroni uses them (needs root; about 25 minutes)
	$(GO) test -tags patroni -vet=off -count=1 -timeout 1h -v ./jepsen/patroni -secured $(TESTARGS)
	$(if $(TESTARGS),,$(MAKE) patroni TESTARGS='-run MemberKills -v3')

# A missed threshold does not prevent the remaining measurements.
BENCH = bin/holdfast-bench run --slices 5 --slice 1s --rounds 5

bench: etcd35 etcd37 ## compare with etcd, for docs/reference/performance.md (about 15 minutes)
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-bench
	status=0; \
	$(BENCH) --against bin/etcd35 --only '^load/|catch-up' || status=1; \
	$(BENCH) --against bin/etcd37 --only '^v3/|^command/|^latency/|failover|start|idle' || status=1; \
	$(BENCH) --against bin/etcd37 --only '^large/(old-revision|prefix-watches|deletion|values|leases)' --size 0.2 || status=1; \
	$(BENCH) --against bin/etcd37 --only '^large/backup' || status=1; \
	exit $$status

large: etcd37 ## compare stores of 0.5 to 2 GB with etcd (needs 16 GB of memory and 30 GB of disk space; about 20 minutes)
	$(BUILD) ./cmd/holdfast ./cmd/holdfast-bench
	$(BENCH) --against bin/etcd37 --only '^large/(kubernetes|store|cluster)'

# The mounts disappear with their namespace, even if the test is killed.
soak: etcd37 faults ## inject faults under Kubernetes and Patroni, and restore the backup (needs root; about 65 minutes)
	$(BUILD) ./cmd/holdfast
	$(GO) -C jepsen/external/etcd37 test -tags soak -exec 'unshare --mount' -vet=off -count=1 -timeout 0 -parallel 2 -v \
	  ./apiserver -run TestApplicationsSurviveFaults $(TESTARGS)

# Each stage is a target. .ci/require lists the tools that it needs.
STAGES = nightly demo packages upgrade jepsen hostile etcdv3 chart patroni bench large soak

release: ## report missing tools, and run all stages (needs root; about 4 hours)
	@.ci/release $(STAGES)

release-%: ## run one stage; like make release, save its output and result in bin/release/
	@.ci/release $*
