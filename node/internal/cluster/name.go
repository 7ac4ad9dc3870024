package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/replica"
)

// CheckName returns an error if name is not valid for a new node. Peers must accept the name, and --initial-cluster must
// be able to list it. The error does not repeat the name.
//
// The kernel does not apply this rule, because logs and snapshots may contain any name.
func CheckName(name string) error {
	const rule = `must not contain spaces, control characters, "=" or ","`
	switch i := strings.IndexFunc(name, isUnsafeRune); {
	case name == "":
		return errors.New("the name is empty")
	case len(name) > kernel.MaxNameBytes:
		return fmt.Errorf("exceeds %d bytes", kernel.MaxNameBytes)
	case i >= 0 && name[i] != ' ': // the user may be unable to see it
		return fmt.Errorf("%s, but contains %U", rule, []rune(name[i:])[0])
	case strings.ContainsAny(name, " =,"):
		return errors.New(rule)
	}
	return nil
}

// CheckOwnName applies [CheckName] to c.Name. A member may keep the name that it has stored, even if that is invalid.
func (c *Config) CheckOwnName() error {
	if err := CheckName(c.Name); err != nil && !c.keepsStoredName() {
		return err
	}
	return nil
}

// CheckInitialNames applies [CheckName] to the names in c.Initial, unless they belong to a cluster that already exists.
func (c *Config) CheckInitialNames() error {
	for _, m := range c.Initial {
		if err := CheckName(m.Name); err != nil && !c.Existing && !datadir.HasMember(c.DataDir) {
			return fmt.Errorf("member name %.300q: %w", m.Name, err)
		}
	}
	return nil
}

// checkNames returns an error if a start would introduce an invalid name.
func (c *Config) checkNames() error {
	if err := c.CheckOwnName(); err != nil {
		return fmt.Errorf("start: name %.300q: %w; use a name such as node1", c.Name, err)
	}
	if err := c.CheckInitialNames(); err != nil {
		return fmt.Errorf("start: initial cluster: %w; use names such as node1", err)
	}
	return nil
}

// keepsStoredName reports whether the member in the data directory already has the name c.Name. It changes nothing, so
// the member may be running. If the log is unreadable, the result is true, so that the start reports the damage instead.
func (c *Config) keepsStoredName() bool {
	if c.Mode == Client || !datadir.HasMember(c.DataDir) {
		return false
	}
	stored, err := replica.ReadDamaged(datadir.RaftPath(c.DataDir))
	if err != nil {
		return true
	}
	members := stored.State.Members()
	// A member that has yet to receive its log cannot tell which name its cluster has stored.
	return len(members) == 0 || slices.ContainsFunc(members, func(m kernel.Member) bool { return m.Name == c.Name })
}
