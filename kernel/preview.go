package kernel

import (
	"slices"
	"strings"
)

// LogPreview computes the members, the version, the users and the roles of the cluster from entries that are not
// applied yet. A member that has just started has entries on disk, and does not know which of them
// are committed until a leader tells it. Until then it uses a preview when it is asked for the
// members.
type LogPreview struct {
	s State
	// restore is the id of the restore that is under way, and staged the users and roles that it is to put in place.
	restore string
	staged  *Access
}

// LogPreview returns a preview that begins with those of s.
func (s *State) LogPreview() *LogPreview {
	p := &LogPreview{s: State{members: s.members, removed: slices.Clone(s.removed), lastUID: s.lastUID, version: s.version, access: s.access, level: s.level}}
	if s.staging != nil {
		p.restore, p.staged = s.staging.id, s.staging.access
	}
	return p
}

// Read applies the next entry to the preview. It returns the same errors as State.Apply.
func (p *LogPreview) Read(entry []byte) error {
	e, err := decodeEntry(entry, p.s.commands)
	defer p.s.keepCommands(e.commands)
	if err != nil {
		return err
	}
	for i := range e.commands {
		c := &e.commands[i]
		if p.s.accessError(c) != nil {
			continue
		}
		switch c.Op {
		case OpMemberAdd, OpMemberAttributes, OpMemberUpdate, OpMemberRemove, OpClusterVersion, OpFeatureLevel, OpAccess:
			// As in State.Apply, a command that fails changes nothing.
			_, _ = p.s.applyCluster(c)
		case OpStage:
			p.stage(c)
		case OpSwap:
			p.swap(c)
		}
	}
	return nil
}

// stage notes users and roles of a restore. They are the first record of its first chunk.
func (p *LogPreview) stage(c *Command) {
	if c.PrevIndex != 1 {
		return
	}
	p.restore, p.staged = strings.Clone(c.Path), nil
	chunk := reader{b: []byte(c.Value)}
	record := reader{b: chunk.bytes(MaxChunkBytes)}
	if record.byte() != recordAccess {
		return
	}
	if a := record.accessRecord(); record.end() == nil {
		p.staged = a
	}
}

// swap puts them in place. If it is refused when it is applied, this member asks for credentials until then.
func (p *LogPreview) swap(c *Command) {
	if w, err := decodeSwap(c.Value); err != nil || w.Table != "" || p.staged == nil || c.Path != p.restore {
		return
	}
	replaced := *p.staged
	replaced.Revision = p.s.access.Revision + 1
	p.s.access, p.staged = &replaced, nil
}

// Members returns the members, ordered by id. The slice is shared: do not modify it.
func (p *LogPreview) Members() []Member { return p.s.members }

// ClusterVersion returns what the last OpClusterVersion set.
func (p *LogPreview) ClusterVersion() string { return p.s.version }

// Access returns who may do what. It is shared: do not modify it.
func (p *LogPreview) Access() *Access { return p.s.access }
