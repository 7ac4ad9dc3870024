package bootstrap

import "runtime"

// Host provides information about the machine on which this node runs.
type Host interface {
	// Describe returns information about the machine. The arguments are the node's data directories.
	Describe(persistent, ephemeral string) HostInfo
}

// HostInfo holds the host fields of the Redis Enterprise node object. Sizes are in bytes. Unknown values are omitted.
type HostInfo struct {
	Cores              int     `json:"cores,omitempty"`
	TotalMemory        uint64  `json:"total_memory,omitempty"` // physical memory, or the cgroup limit
	UptimeSeconds      uint64  `json:"uptime,omitempty"`
	OSVersion          string  `json:"os_version,omitempty"`
	OSName             string  `json:"os_name,omitempty"`
	OSFamily           string  `json:"os_family,omitempty"`
	OSSemanticVersion  string  `json:"os_semantic_version,omitempty"`
	ShortHostname      string  `json:"short_hostname,omitempty"`
	PersistentSize     float64 `json:"persistent_storage_size,omitempty"`
	EphemeralSize      float64 `json:"ephemeral_storage_size,omitempty"`
	PersistentFree     uint64  `json:"-"`
	AvailableAddresses []Addr  `json:"available_addresses,omitempty"`
}

// Addr is an address of this machine.
type Addr struct {
	Address   string `json:"address"`
	Format    string `json:"format"` // ipv4 or ipv6
	Interface string `json:"if_name"`
	Private   bool   `json:"private"`
}

func (c *Config) describe(persistent, ephemeral string) HostInfo {
	if c.Host == nil {
		return HostInfo{Cores: runtime.NumCPU()}
	}
	return c.Host.Describe(persistent, ephemeral)
}

// Machine describes this node's machine, and returns the directories in which the node keeps its data.
func (b *Bootstrap) Machine() (info HostInfo, persistent, ephemeral string) {
	persistent, ephemeral = b.manager.DataDir().Paths()
	return b.describe(persistent, ephemeral), persistent, ephemeral
}
