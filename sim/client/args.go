package client

import (
	"encoding/json"
	"fmt"
	"time"

	"holdfast/jepsen/etcdv2"
)

// Config configures the simulated clients.
type Config struct {
	// Endpoints lists the client URL of every member, as http://host:port.
	Endpoints []string `json:"endpoints"`
	// Seed determines all random choices of the clients.
	Seed uint64 `json:"seed"`
	// Epoch is the wall-clock time that corresponds to time 0 in the history. After End, clients start no operations
	// other than the final reads.
	Epoch time.Time `json:"epoch"`
	End   time.Time `json:"end"`
	// Workloads lists the workloads, which run concurrently.
	Workloads []Workload `json:"workloads"`
	// Ring is the size of the members' event history. Zero means the kernel's default.
	Ring int `json:"ring,omitempty"`
	// Timeout bounds each operation other than a watch. Zero means jepsen.DefaultTimeout.
	Timeout time.Duration `json:"timeout,omitempty"`
	// Bulk is the size in bytes of occasional large values. If zero, all values are small.
	Bulk int `json:"bulk,omitempty"`
	// Round, if nonzero, makes the clients start their steps together at this interval; see jepsen.Env.
	Round time.Duration `json:"round,omitempty"`
	// Longest enables occasional values of the maximum allowed size, or one byte more.
	Longest bool `json:"longest,omitempty"`
	// Restores makes clients restore snapshots that they have saved.
	Restores bool `json:"restores,omitempty"`
	// RestoreBoost multiplies the rate of restores. Zero means 1.
	RestoreBoost int `json:"restore_boost,omitempty"`
	// Backups is the location for table backups. If empty, backups are disabled.
	Backups string `json:"backups,omitempty"`
	// RecoveryLimit is described at jepsen.Env.
	RecoveryLimit time.Duration `json:"recovery_limit,omitempty"`
	// RecordCluster makes clients record the cluster ID of each response in the history.
	RecordCluster bool `json:"record_cluster,omitempty"`
	// Skips lists the operations to skip.
	Skips []Skip `json:"skips,omitempty"`
	// Aim is described at jepsen.Env. It is not encoded.
	Aim <-chan string `json:"-"`
}

// Skip identifies the operations [From, To) of one client, numbered from 0.
type Skip struct {
	Client int `json:"client"` // the client's process number
	From   int `json:"from"`
	To     int `json:"to"`
}

// Workload configures a named workload of package jepsen.
type Workload struct {
	Name    string `json:"name"`
	Clients int    `json:"clients"`
	// Keys is the number of keys that the clients share. Zero means the workload's default.
	Keys int `json:"keys,omitempty"`
	// PauseNanos is the maximum pause before each step. If zero, it is chosen to give a total of about Rate steps per
	// second.
	PauseNanos int64 `json:"pause_nanos,omitempty"`
}

// Rate is the default number of steps per second across all clients. Most steps are a single operation.
const Rate = 50

// All returns the main v2 workloads, each with a few clients.
func All() []Workload {
	return []Workload{
		{Name: "register", Clients: 3}, {Name: "cas", Clients: 3}, {Name: "queue", Clients: 2}, {Name: "dirs", Clients: 2},
		{Name: "ttl", Clients: 3}, {Name: "lock", Clients: 3}, {Name: "watch", Clients: 4}, {Name: "mixed", Clients: 2},
		{Name: etcdv2.AccessWorkload, Clients: 3},
	}
}

// Clients returns the number n of concurrent clients. Their process numbers are 0 to n-1, and the final reader's is n.
func (cfg *Config) Clients() int {
	n := 0
	for _, w := range cfg.Workloads {
		n += w.Clients
	}
	return n
}

// Args encodes the configuration as command-line arguments for [ParseArgs].
func (cfg Config) Args() []string {
	// Independent of the host's time zone.
	cfg.Epoch = cfg.Epoch.UTC()
	cfg.End = cfg.End.UTC()
	b, err := json.Marshal(cfg)
	if err != nil {
		panic(fmt.Errorf("client arguments: %w", err)) // fails only for years after 9999
	}
	return []string{string(b)}
}

// ParseArgs is the inverse of Args.
func ParseArgs(args []string) (Config, error) {
	if len(args) != 1 {
		return Config{}, fmt.Errorf("client arguments: got %d; expected one JSON argument", len(args))
	}
	var cfg Config
	if err := json.Unmarshal([]byte(args[0]), &cfg); err != nil {
		return Config{}, fmt.Errorf("client arguments: %w; expected the output of Args", err)
	}
	return cfg, nil
}
