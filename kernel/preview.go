package kernel

import (
	"holdfast/kernel/access"
	"holdfast/kernel/internal/wire"
	"holdfast/kernel/tree"
)

// LogPreview predicts the members, the cluster version, and the users and roles from entries that are not applied yet.
// After a restart, a member cannot tell which of its entries are committed until it hears from a leader. Until then it
// serves this information from a preview.
type LogPreview struct {
	s State
	// restore is the ID of the restore in progress, and staged holds its users and roles.
	restore string
	staged  *access.Access
}

// LogPreview returns a preview that starts from the current state.
func (s *State) LogPreview() *LogPreview {
	p := &LogPreview{
		s: State{
			cluster: s.cluster,
			version: s.version,
			access:  s.access,
			history: tree.NewHistory(tree.HistoryLimits{Events: 1}, 0),
		},
	}
	if s.staging != nil {
		p.restore = s.staging.id
		p.staged = s.staging.access
	}
	return p
}

// Read applies the next entry to the preview. It returns the same errors as State.Apply.
func (p *LogPreview) Read(entry []byte) error {
	e, err := decodeEntry(entry, nil)
	if err != nil {
		return err
	}
	for _, d := range e.commands {
		if p.s.authorize(d.other) != nil {
			continue
		}
		switch c := d.other.(type) {
		case MemberChange, *PublishMember, *SetClusterVersion, *ReplaceAccess:
			c.apply(&p.s) // a command that fails changes nothing
		case *StageChunk:
			p.stage(c)
		case *CommitRestore:
			// Assume that the restore succeeds. If it fails, the preview may require credentials until the entry is
			// applied.
			if c.Swap.Table == "" && p.staged != nil && c.RestoreID == p.restore {
				p.s.access = p.s.access.Successor(*p.staged)
				p.staged = nil
			}
		}
	}
	p.s.events = nil
	return nil
}

// stage records the users and roles of a restore, which are the first record of its first chunk.
func (p *LogPreview) stage(c *StageChunk) {
	if c.Number != 1 {
		return
	}
	p.restore = c.RestoreID
	p.staged = nil
	chunk := wire.Reader{Rest: []byte(c.Records)}
	record := wire.Reader{Rest: chunk.Bytes(MaxChunkBytes)}
	if record.Byte() != recordAccess {
		return
	}
	if a := access.ReadRecord(&record); record.End() == nil {
		p.staged = a
	}
}

// Members returns the members, sorted by ID. The caller must not modify the slice.
func (p *LogPreview) Members() []Member { return p.s.cluster.members }

// ClusterVersion is like [State.ClusterVersion].
func (p *LogPreview) ClusterVersion() string { return p.s.version }

// Access returns the users and roles. The caller must not modify them.
func (p *LogPreview) Access() *access.Access { return p.s.access }
