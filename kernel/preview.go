package kernel

import (
	"cmp"

	"holdfast/kernel/access"
	"holdfast/kernel/internal/wire"
	"holdfast/kernel/tree"
)

// LogPreview predicts the lineage, the members, the cluster version, and the users and roles from unapplied entries.
// After a restart, a member cannot tell which of its entries are committed until it hears from a leader. Until then it
// serves this information from a preview.
type LogPreview struct {
	// state holds only the lineage, the members, the cluster version, and the users and roles.
	state State
	// restoreID identifies the restore in progress, and stagedAccess holds the users and roles that it will install.
	restoreID    string
	stagedAccess *access.Access
}

// NewLogPreview returns a preview that initially equals s. Applying entries to the preview does not change s.
func NewLogPreview(s *State) *LogPreview {
	// Commands add events to the history, but a preview never reads them.
	minimalHistory := tree.NewHistory(tree.HistoryLimits{Events: 1}, 0)
	p := &LogPreview{state: State{
		lineage: s.lineage,
		cluster: s.cluster,
		version: s.version,
		access:  s.access,
		history: minimalHistory,
		v3:      newV3(), // a change of users looks for their leases
	}}
	if s.staging != nil {
		p.restoreID = s.staging.id
		p.stagedAccess = s.staging.access
	}
	return p
}

// Apply applies the next entry to the preview. It returns the same errors as State.Apply.
func (p *LogPreview) Apply(entry []byte) error {
	decoded, err := decodeEntry(entry, nil)
	if err != nil {
		return err
	}
	for _, command := range decoded.commands {
		if p.state.authorize(command.other) != nil {
			continue // State.Apply rejects the command too
		}
		switch cmd := command.other.(type) {
		case MemberChange, *PublishMember, *SetClusterVersion, *ReplaceAccess:
			cmd.apply(&p.state) // a command that fails changes nothing
		case *RaiseFeatureLevel:
			p.state.lineage = cmp.Or(p.state.lineage, cmd.Lineage)
		case *StageChunk:
			p.stage(cmd)
		case *CommitRestore:
			// Assume that the restore succeeds. If it fails, the preview may require credentials until the entry is
			// applied.
			replacesAll := cmd.Swap.Table == ""
			isStaged := p.stagedAccess != nil && cmd.RestoreID == p.restoreID
			if replacesAll && isStaged {
				p.state.access = p.state.access.Restore(p.stagedAccess)
				p.stagedAccess = nil
			}
		}
	}

	// A preview has no watchers, so discard the events that the commands emitted.
	p.state.events = nil
	return nil
}

// stage records the users and roles of a restore, which are the first record of its first chunk.
func (p *LogPreview) stage(c *StageChunk) {
	if c.Number != 1 {
		return
	}
	p.restoreID = c.RestoreID
	p.stagedAccess = nil

	// A chunk without valid users and roles is not an error here: State.Apply decides whether it is accepted.
	chunk := wire.Reader{Rest: []byte(c.Records)}
	record := wire.Reader{Rest: chunk.Bytes(MaxChunkBytes)}
	if record.Byte() != recordAccess {
		return
	}
	staged := access.ReadRecord(&record)
	if record.End() == nil {
		p.stagedAccess = staged
	}
}

// Members returns the members, sorted by ID. The caller must not modify the slice.
func (p *LogPreview) Members() []Member { return p.state.cluster.members }

// Lineage is like [State.Lineage].
func (p *LogPreview) Lineage() Lineage { return p.state.lineage }

// ClusterVersion is like [State.ClusterVersion].
func (p *LogPreview) ClusterVersion() string { return p.state.version }

// Access returns the users and roles. The caller must not modify them.
func (p *LogPreview) Access() *access.Access { return p.state.access }
