package replica

import "github.com/hashicorp/raft"

// replayCommitted applies the entries that the log records as committed. Call it before raft starts.
//
// raft would read these entries twice, queue thousands of them in memory, and handle no messages meanwhile. With a large
// store, that takes long enough to depose a leader.
func (f *fsm) replayCommitted() error {
	committed, err := f.log.GetCommitIndex()
	if err != nil {
		return err
	}
	return f.log.ReadRange(f.state.appliedIndex.Load()+1, committed, func(entries []raft.Log) error {
		logs := make([]*raft.Log, 0, len(entries))
		for i := range entries {
			if entries[i].Type == raft.LogCommand || entries[i].Type == raft.LogConfiguration { // as in raft
				logs = append(logs, &entries[i])
			}
		}
		return f.applyAll(logs, make([]any, len(logs)))
	})
}
