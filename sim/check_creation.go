package sim

import (
	"slices"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/kernel"
	"holdfast/sim/internal/note"
)

// checkCreation is called when an entry is first applied. It sets w.created at the entry with the cluster version, after which the
// members serve clients. A cluster that starts with authentication must have it by then, even if no client is waiting.
func (w *world) checkCreation(p *process, a *note.Applied) error {
	if w.created || len(a.Entry) == 0 {
		return nil
	}
	commands, err := kernel.EntryCommands(a.Entry)
	w.created = slices.ContainsFunc(commands, func(c kernel.Command) bool {
		_, setsVersion := c.(*kernel.SetClusterVersion)
		return setsVersion
	})
	if w.created && w.plan.StartsClosed() && !slices.ContainsFunc(w.access, func(r jepsen.Access) bool { return r.Is.Enabled }) {
		p.violate(anomaly.UnauthorizedAccess, "applied the cluster version in entry %d, before authentication was enabled", a.Index)
	}
	return err
}
