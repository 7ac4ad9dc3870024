//go:build linux

// Package robustness runs the scenarios of etcd's robustness suite, go.etcd.io/etcd/tests/v3/robustness, with every
// failpoint that needs neither gofail nor an older etcd. The clusters, traffic, failpoints and validation are etcd's.
// Only the driver is replaced, because it reads etcd's WAL. The package requires curl.
package robustness

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/scenarios"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
	"holdfast/wal/faults"
)

const (
	timeout = 5 * time.Minute
	// margin is how long the traffic runs before and after the fault, as in etcd's driver.
	margin = time.Second
)

// failpoints has its own names, because etcd uses one name for both blackholes.
var failpoints = map[string]failpoint.Failpoint{
	"Kill":                   failpoint.KillFailpoint,
	"MemberReplace":          failpoint.MemberReplace,
	"BlackholePeerNetwork":   failpoint.BlackholePeerNetwork,
	"BlackholeUntilSnapshot": failpoint.BlackholeUntilSnapshot,
	"DelayPeerNetwork":       failpoint.DelayPeerNetwork,
	"DropPeerNetwork":        failpoint.DropPeerNetwork,
}

// etcd picks one failpoint at random for each scenario. This test runs all combinations.
func TestRobustnessExploratory(t *testing.T) {
	setUpFramework(t)
	for _, name := range slices.Sorted(maps.Keys(failpoints)) {
		for _, s := range scenarios.Exploratory(t) {
			s.Failpoint = failpoints[name]
			s.Cluster.GoFailEnabled = false
			if s.Failpoint == failpoint.BlackholeUntilSnapshot {
				// Of the values that the scenarios draw, this failpoint accepts only the small ones.
				s.Cluster.ServerConfig.SnapshotCount = 50
				s.Cluster.ServerConfig.SnapshotCatchUpEntries = 100
			}
			if s.Cluster.ClusterSize > 1 || s.Failpoint == failpoint.KillFailpoint {
				t.Run(name+"/"+s.Name, func(t *testing.T) { run(t, s) })
			}
		}
	}
}

func TestRobustnessRegression(t *testing.T) {
	setUpFramework(t)
	for _, s := range scenarios.Regression(t) {
		if !s.Cluster.GoFailEnabled {
			t.Run(s.Name, func(t *testing.T) { run(t, s) })
		}
	}
}

// setUpFramework specifies the server and the certificates that etcd's framework uses.
func setUpFramework(t *testing.T) {
	list := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", "go.etcd.io/etcd/tests/v3")
	module, err := list.Output()
	require.NoError(t, err)
	fixtures := filepath.Join(strings.TrimSpace(string(module)), "fixtures")
	e2e.CertPath = filepath.Join(fixtures, "server.crt")
	e2e.PrivateKeyPath = filepath.Join(fixtures, "server.key.insecure")
	e2e.CaPath = filepath.Join(fixtures, "ca.crt")
	e2e.BinPath.Etcd = filepath.Join(etcd37.BinDir(t, ""), "etcd")
}

// run records a history of the scenario, and validates it.
func run(t *testing.T, s scenarios.TestScenario) {
	log := zaptest.NewLogger(t)
	cluster := start(t, log, s)
	reports := record(t, log, s, cluster)
	if needsShortLog(s) {
		assert.Positive(t, installedSnapshots(t, cluster), "the member caught up without a snapshot")
	}
	persisted := persistedRequests(t, reports)
	config := validate.Config{ExpectRevisionUnique: s.Traffic.ExpectUniqueRevision()}
	result := validate.ValidateAndReturnVisualize(log, config, reports, persisted, timeout)
	require.NoError(t, result.Error())
	// A validation that was skipped is not an error.
	require.Equal(t, validate.Success, result.Watch.Status)
	require.Equal(t, validate.Success, result.Serializable.Status)

	if s.Cluster.ClusterSize > 1 {
		return // the histories of one member are the fastest to validate again
	}
	t.Log("dropping an event, which the validator must report")
	dropEvent(t, reports)
	result = validate.ValidateAndReturnVisualize(zap.NewNop(), config, reports, persisted, timeout)
	require.Equal(t, validate.Failure, result.Watch.Status, "a dropped event was not detected")
}

// start starts the scenario's cluster, and kills it during test cleanup.
func start(t *testing.T, log *zap.Logger, s scenarios.TestScenario) *e2e.EtcdProcessCluster {
	s.Cluster.Logger = log
	cluster, err := e2e.InitEtcdProcessCluster(t, &s.Cluster)
	require.NoError(t, err)
	if s.Cluster.PeerProxy {
		routeThroughProxies(t, cluster)
	}
	if needsShortLog(s) {
		for i, member := range cluster.Procs {
			config := member.Config()
			shortenLog(t, config, s.Cluster.ServerConfig.SnapshotCount)
			config.Args = append(config.Args, "--listen-metrics-urls="+metricsURL(cluster, i))
		}
	}
	t.Cleanup(func() {
		for _, member := range cluster.Procs {
			if t.Failed() && member.IsRunning() {
				t.Logf("output of %s:\n%s", member.Config().Name, strings.Join(member.Logs().Lines(), ""))
			}
			assert.NoError(t, member.Kill())
		}
		assert.NoError(t, cluster.ConcurrentStop())
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.NoError(t, cluster.Start(ctx))
	return cluster
}

func needsShortLog(s scenarios.TestScenario) bool {
	return s.Failpoint == failpoint.BlackholeUntilSnapshot && etcd37.TestsHoldfast()
}

// shortenLog makes a member discard its log after each snapshot, so that a follower that falls behind needs the
// snapshot. Holdfast ignores --snapshot-catchup-entries, and only the build for fault injection has such a setting.
func shortenLog(t *testing.T, member *e2e.EtcdServerProcessConfig, snapshotEntries uint64) {
	plan, err := json.Marshal(faults.Plan{
		Root:                member.DataDirPath,
		SegmentBytes:        1 << 10,
		SnapshotEntries:     snapshotEntries,
		SnapshotCheckMillis: 10,
		TrailingBytes:       1,
	})
	require.NoError(t, err)
	member.EnvVars[faults.Environment] = string(plan)
	member.ExecPath = filepath.Join(etcd37.BinDir(t, "-faults"), "etcd")
}

// metricsURL returns a URL for the metrics of a member. The framework reserves five ports for each member, of which the
// third is for metrics.
func metricsURL(cluster *e2e.EtcdProcessCluster, member int) string {
	return fmt.Sprint("http://127.0.0.1:", cluster.Cfg.BasePort+5*member+2)
}

// installedSnapshots returns the number of snapshots that the members have received from a leader.
func installedSnapshots(t *testing.T, cluster *e2e.EtcdProcessCluster) (count float64) {
	for i := range cluster.Procs {
		member := process.Node{OpsURL: metricsURL(cluster, i)}
		metrics, err := member.Metrics(t.Context())
		require.NoError(t, err)
		count += metrics["holdfast_raft_snapshots_installed_total"]
	}
	return count
}

// record runs the scenario's traffic and injects its fault, compares the members' hashes, and returns the history.
func record(
	t *testing.T, log *zap.Logger, s scenarios.TestScenario, cluster *e2e.EtcdProcessCluster,
) []report.ClientReport {
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	began := time.Now()
	ids := identity.NewIDProvider()
	clients := client.NewSet(ids, began)
	defer clients.Close()
	watchers := client.NewSet(ids, began)
	defer watchers.Close()
	observed := observe(t, cluster.EndpointsGRPC(), began)

	injected := make(chan report.FailpointInjection, 1)
	background.Go(func() {
		defer close(injected)
		time.Sleep(margin)
		fault, err := failpoint.Inject(ctx, t, log, cluster, s.Failpoint, began, ids)
		if assert.NoError(t, err) {
			time.Sleep(margin)
			injected <- fault.FailpointInjection
		}
	})
	lastRevision := make(chan int64, 1)
	defer close(lastRevision)
	background.Go(func() {
		assert.NoError(t, client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg:              log,
			Endpoints:       cluster.EndpointsGRPC(),
			MaxRevisionChan: lastRevision,
			ClientSet:       watchers,
		}))
	})
	reports := traffic.SimulateTraffic(ctx, t, log, cluster, s.Profile, s.Traffic, injected, clients)
	lastRevision <- report.OperationsMaxRevision(reports)
	background.Wait()
	require.NoError(t, client.CheckEndOfTestHashKV(ctx, cluster))
	observer := report.ClientReport{ClientID: ids.NewClientID(), Watch: []model.WatchOperation{observed()}}
	return append(slices.Concat(reports, watchers.Reports()), observer)
}
