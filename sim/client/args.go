package client

import (
	"encoding/json"
	"fmt"
	"time"

	"holdfast/jepsen"
)

// Config describes the work of the clients.
type Config struct {
	// Endpoints has http://ip:port of every member.
	Endpoints []string `json:"endpoints"`
	// Seed decides all random choices of the clients.
	Seed uint64 `json:"seed"`
	// Epoch is time 0 of the history by the clients' wall clock. After End clients begin nothing
	// new, except for the final reads.
	Epoch time.Time `json:"epoch"`
	End   time.Time `json:"end"`
	// Workloads run at the same time.
	Workloads []Workload `json:"workloads"`
	// Ring is the number of events that the members keep; 0: the kernel's default.
	Ring int `json:"ring,omitempty"`
	// Timeout is how long an operation waits for its answer, except for watches; 0:
	// jepsen.DefaultTimeout.
	Timeout time.Duration `json:"timeout,omitempty"`
	// Bulk is the length of some of the values in bytes; 0: all are short.
	Bulk int `json:"bulk,omitempty"`
	// Round makes the clients begin their steps together, see jepsen.Env.
	Round time.Duration `json:"round,omitempty"`
	// Longest makes a few values as long as the store allows, or one byte longer.
	Longest bool `json:"longest,omitempty"`
	// Restores makes clients restore snapshots that they have saved.
	Restores bool `json:"restores,omitempty"`
	// RestoreBoost multiplies the rate of restores; 0: 1.
	RestoreBoost int `json:"restore_boost,omitempty"`
	// Backups is where clients back up tables; empty: nowhere.
	Backups string `json:"backups,omitempty"`
	// PatientUntil is the time until which reading back repeats failed reads, because members may
	// still be starting.
	PatientUntil time.Time `json:"patient_until,omitzero"`
	// RecordCluster makes clients record which cluster has responded.
	RecordCluster bool `json:"record_cluster,omitempty"`
	// Skips lists operations to leave out.
	Skips []Skip `json:"skips,omitempty"`
	// FinalRead makes one client read everything back through every member when the others have
	// finished.
	FinalRead bool `json:"final_read,omitempty"`
}

// Skip leaves out operations of one client: from number From, counted from 0, to before To.
type Skip struct {
	Client int `json:"client"` // its process number
	From   int `json:"from"`
	To     int `json:"to"`
}

// Workload is a workload of package jepsen by its name.
type Workload struct {
	Name    string `json:"name"`
	Clients int    `json:"clients"`
	// Keys is the number of keys that its clients share; 0: the default of the workload.
	Keys int `json:"keys,omitempty"`
	// PauseNanos is the longest pause of a client before a step; 0: chosen so that all clients
	// together make about Rate steps a second.
	PauseNanos int64 `json:"pause_nanos,omitempty"`
}

// Rate is the default number of steps a second of all clients together. Most steps are one
// operation.
const Rate = 50

// All returns every workload, with few clients each.
func All() []Workload {
	return []Workload{
		{Name: "register", Clients: 3}, {Name: "cas", Clients: 3}, {Name: "queue", Clients: 2}, {Name: "dirs", Clients: 2},
		{Name: "ttl", Clients: 3}, {Name: "lock", Clients: 3}, {Name: "watch", Clients: 4}, {Name: "mixed", Clients: 2},
		{Name: jepsen.RightsWorkload, Clients: 3},
	}
}

// Clients returns the number of clients that work at the same time. They have the process numbers
// below it. The client that reads back has this number.
func (cfg *Config) Clients() int {
	n := 0
	for _, w := range cfg.Workloads {
		n += w.Clients
	}
	return n
}

// Args returns the configuration as arguments of a process: one JSON argument. ParseArgs reads it.
func (cfg Config) Args() []string {
	cfg.Epoch, cfg.End, cfg.PatientUntil = cfg.Epoch.UTC(), cfg.End.UTC(), cfg.PatientUntil.UTC() // independent of the host's time zone
	b, err := json.Marshal(cfg)
	if err != nil {
		panic(fmt.Errorf("client arguments: %w", err)) // possible for years beyond 9999 only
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
