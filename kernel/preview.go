package kernel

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
	p := &LogPreview{s: State{cluster: s.cluster, version: s.version, access: s.access, eventHistory: newEventHistory(Settings{HistoryEvents: 1}, 1)}}
	if s.staging != nil {
		p.restore, p.staged = s.staging.id, s.staging.access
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
		if p.s.access.authorize(d.other) != nil {
			continue
		}
		switch c := d.other.(type) {
		case MemberChange, *PublishMember, *SetClusterVersion, *ReplaceAccess:
			c.apply(&p.s) // a command that fails changes nothing
		case *StageChunk:
			p.stage(c)
		case *CommitRestore:
			// If Apply rejects the command, this member requires credentials until then.
			if c.Swap.Table == "" && p.staged != nil && c.RestoreID == p.restore {
				p.s.access, p.staged = p.s.access.succeededBy(*p.staged), nil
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
	p.restore, p.staged = c.RestoreID, nil
	chunk := reader{b: []byte(c.Records)}
	record := reader{b: chunk.bytes(MaxChunkBytes)}
	if record.byte() != recordAccess {
		return
	}
	if a := record.accessRecord(); record.end() == nil {
		p.staged = a
	}
}

// Members returns the members, ordered by id. The slice is shared: do not modify it.
func (p *LogPreview) Members() []Member { return p.s.cluster.members }

// ClusterVersion returns what the last SetClusterVersion set.
func (p *LogPreview) ClusterVersion() string { return p.s.version }

// Access returns who may do what. It is shared: do not modify it.
func (p *LogPreview) Access() *Access { return p.s.access }
