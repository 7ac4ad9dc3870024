//go:build linux

package campaign

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/process"
	"holdfast/jepsen/suite"
	"holdfast/wal/faults"
)

// Config describes a run. Start from one of the [Presets].
type Config struct {
	// Program is the daemon under test: Holdfast, or etcd as a control (3.7 in a production run, otherwise 3.4).
	Program process.Program
	// FaultsPath is a Holdfast executable built with the tag "faults". A member runs it during a power cut or disk
	// fault. It also creates the certificates for etcd.
	FaultsPath string
	// PreviousPath is an earlier Holdfast executable, which the nodes run until the nemesis "upgrade" replaces it. Program
	// must then have the same feature level as this build.
	PreviousPath string
	// Flags are appended to each member's command line.
	Flags []string
	// Dir is an existing empty directory for data, logs and the history.
	Dir string

	// Nodes is the number of members, from 1 to process.MaxMembers. Agents is the number of additional client agents.
	Nodes, Agents int
	// TLS secures client and peer connections, Auth enables authentication, and Gossip forms the cluster with
	// --retry-join instead of --initial-cluster.
	TLS, Auth, Gossip bool
	// Loopback disables network namespaces even if they are available.
	Loopback bool

	// Workloads lists names from etcdv2.KeyWorkloads and suite.V3Workloads. Rate is the total number of steps per
	// second across all clients.
	Workloads []string
	Rate      int
	// Nemeses lists names from [Nemeses]. Overlap is the maximum number of concurrent faults, and must be at least 1.
	Nemeses []string
	Overlap int
	// Interval is the mean pause before each fault, capped at Time/6. A fault lasts about as long, but at most a few
	// seconds, or a minute if Production is set.
	Interval time.Duration
	// Time is the minimum duration of the workloads. They continue until each nemesis has run once and every fault has
	// ended.
	Time time.Duration
	Seed uint64

	// Soak also checks that resource usage does not grow and that requests succeed between faults. The first member
	// is then never restarted, so that slow leaks become visible.
	Soak bool
	// Production makes a soak test resemble a deployment. The members are configured as in docs/guides/production.md,
	// and each has its own file system, 1 GiB of memory, and round trips of 2 ms to the others. Faults last longer and
	// most affect one member, which is the leader in every second round. At the end, Holdfast is restored from its
	// continuous backup. Only the v3 API is used, and Workloads must be empty. It requires root privileges.
	Production bool
	// Applications use the store during a production run. The keys are their names in the results.
	Applications map[string]Application
	// StrictReads checks local reads as if they were linearizable. Neither etcd nor Holdfast guarantees that.
	StrictReads bool

	// Progress receives a line for each fault.
	Progress io.Writer

	// skippedSyncs lists extra fault rules for each power cut. Tests use it to verify that a missing sync is detected.
	skippedSyncs []faults.Rule
}

// Presets returns named configurations. The caller must set Program, FaultsPath, Dir and Progress.
func Presets() map[string]Config {
	preset := func(nodes int, duration, interval time.Duration, nemeses ...string) Config {
		return Config{
			Nodes:     nodes,
			Workloads: etcdv2.KeyWorkloads(),
			Rate:      60,
			Nemeses:   nemeses,
			Overlap:   1,
			Interval:  interval,
			Time:      duration,
		}
	}
	mixed := preset(5, time.Minute, 2*time.Second, nemesesFor(false)...)
	mixed.Overlap = 2
	powerCut := preset(1, 5*time.Minute, 200*time.Millisecond, "power-cut")
	powerCut.Rate = 300
	powerCut.Flags = []string{"--heartbeat-interval", "10", "--election-timeout", "50"}
	soak := preset(3, time.Hour, time.Minute, "kill", "stop", "pause")
	soak.Rate = 200
	soak.Soak = true
	production := preset(3, time.Hour, 50*time.Second, nemesesFor(true)...)
	production.Workloads = nil
	production.TLS = true
	production.Auth = true
	production.Soak = true
	production.Production = true
	upgrade := preset(3, time.Minute, 10*time.Second, "upgrade")
	upgrade.Agents = 1
	upgrade.TLS = true
	upgrade.Auth = true
	upgrade.Gossip = true
	return map[string]Config{
		"mixed":      mixed,
		"members":    preset(5, 2*time.Minute, time.Second, "membership", "rolling-restart"),
		"stops":      preset(3, 2*time.Minute, time.Second, "stop"),
		"powercut":   powerCut,
		"soak":       soak,
		"production": production,
		"upgrade":    upgrade,
	}
}

// holdfast reports whether the program is Holdfast rather than etcd.
func (cfg *Config) holdfast() bool { return cfg.Program.Ops }

// SupportsV3 reports whether the run can use suite.V3Workloads.
func (cfg *Config) SupportsV3() bool { return cfg.holdfast() && !cfg.Soak }

// Validate returns an error if the configuration is invalid or not supported by the program.
func (cfg *Config) Validate() error {
	upgrades := slices.Contains(cfg.Nemeses, "upgrade")
	switch {
	case cfg.Nodes < 1 || cfg.Nodes > process.MaxMembers || cfg.Agents < 0 || cfg.Agents > process.MaxMembers:
		return fmt.Errorf("%d members and %d client agents; use at least 1 member and at most %d of each",
			cfg.Nodes, cfg.Agents, process.MaxMembers)
	case cfg.Rate < 1 || cfg.Overlap < 1 || cfg.Interval <= 0 || cfg.Time <= 0:
		return errors.New("a positive rate, overlap, interval and time are required")
	case cfg.Production && (!cfg.TLS || !cfg.Auth || !cfg.Soak || cfg.Loopback || cfg.Overlap > 1 || cfg.Agents > 0):
		return errors.New("a production run is a soak test with TLS, authentication and network namespaces, " +
			"without overlapping faults or client agents")
	case cfg.Production != (len(cfg.Workloads) == 0):
		return errors.New("a production run has no workloads, and any other run requires one")
	case !cfg.SupportsV3() && slices.ContainsFunc(cfg.Workloads, suite.IsV3):
		return errors.New("the v3 workloads require a holdfast executable, and do not support soak tests")
	case cfg.Soak && cfg.Nodes < 3:
		return errors.New("a soak test requires at least 3 members")
	case !cfg.holdfast() && !cfg.Production && (cfg.TLS || cfg.Auth || cfg.Gossip || cfg.Soak || cfg.Agents > 0):
		return fmt.Errorf("TLS, authentication, gossip, client agents and soak tests are not supported with %s; specify a holdfast executable",
			cfg.Program.Title)
	case upgrades && (len(cfg.Nemeses) > 1 || cfg.Nodes < 3 || cfg.Soak):
		return errors.New("an upgrade requires at least 3 members, and does not support other nemeses or soak tests")
	case upgrades:
		return nil
	case cfg.PreviousPath != "":
		return errors.New("only an upgrade uses an earlier build; specify --preset upgrade")
	}
	for _, name := range cfg.Nemeses {
		if valid := nemesesFor(cfg.Production); !slices.Contains(valid, name) {
			return fmt.Errorf("unknown nemesis %q; valid values for this preset: %v", name, valid)
		}
	}
	return nil
}
