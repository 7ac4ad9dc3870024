package replica

import (
	"errors"
	"sync"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/members"

	"github.com/hashicorp/raft"
)

// logPreview caches the members, cluster version, users and roles as of the end of the log, including unapplied
// entries. These are few, because a member applies its committed entries before it starts.
type logPreview struct {
	stores *stores
	logger *logs.Logger

	mu       sync.Mutex
	upTo     *members.LogPosition // the end of the log for which result was computed
	result   *kernel.LogPreview
	complete bool // result covers the whole log
}

// get returns the result of read, cached until end changes.
func (p *logPreview) get(end *members.LogPosition) (_ *kernel.LogPreview, complete bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.upTo != end {
		p.upTo = end
		p.result, p.complete = p.read(end.Index)
	}
	return p.result, p.complete
}

// read scans the unapplied entries up to index end, stopping early if the log has been truncated.
func (p *logPreview) read(end uint64) (_ *kernel.LogPreview, complete bool) {
	p.stores.state.mu.Lock()
	preview := kernel.NewLogPreview(p.stores.state.kernel)
	applied := uint64(p.stores.state.kernel.AppliedIndex())
	p.stores.state.mu.Unlock()

	for index := applied + 1; index <= end; index++ {
		var entry raft.Log
		err := p.stores.log.GetLog(index, &entry)
		if err == nil && entry.Type == raft.LogCommand {
			err = preview.Apply(entry.Data)
		}
		if errors.Is(err, raft.ErrLogNotFound) {
			break
		}
		if err != nil {
			p.logger.Warnf("cannot read entry %d: %v; later membership and permission changes are unavailable until this member has caught up",
				index, err)
			return preview, false
		}
	}
	return preview, true
}
