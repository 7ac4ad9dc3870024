package replica

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
)

// logPreview caches the members, the version, the users and the roles that the cluster has according to the whole log,
// applied or not.
type logPreview struct {
	mu       sync.Mutex
	upTo     *logPosition // the value of Replica.catchUpTo for which result was computed
	result   *kernel.LogPreview
	complete bool // result covers the whole log
}

// Members returns the members and the version of the cluster, whether or not this member serves
// clients. Until it has caught up they come from its snapshot and log on disk, since raft does not
// apply the log before there is a leader. Both results are empty on a member that has never heard
// from its cluster.
func (r *Replica) Members() (members []kernel.Member, version string) {
	if r.caughtUp() {
		members, version, _ = r.Cluster()
		return members, version
	}
	p, _ := r.previewed(&r.preview, r.cfg.SnapshotBytes)
	return p.Members(), p.ClusterVersion()
}

// previewed returns the result of previewLog, which it caches in p.
func (r *Replica) previewed(p *logPreview, maxBytes uint64) (_ *kernel.LogPreview, complete bool) {
	end := r.catchUpTo.Load()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.upTo != end {
		p.upTo = end
		p.result, p.complete = r.previewLog(end.index, maxBytes)
	}
	return p.result, p.complete
}

// previewLog reads the entries after the applied ones up to an index. It stops where a leader has replaced them in the
// meantime. If the log after the snapshot is longer than maxBytes, it returns only the snapshot's state.
func (r *Replica) previewLog(end, maxBytes uint64) (_ *kernel.LogPreview, complete bool) {
	r.state.mu.Lock()
	preview, next := r.state.kernel.LogPreview(), uint64(r.state.kernel.AppliedIndex())+1
	r.state.mu.Unlock()
	if preview.ClusterVersion() != "" && r.log.BytesSince(next-1) > maxBytes {
		return preview, false
	}
	for ; next <= end; next++ {
		var l raft.Log
		err := r.log.GetLog(next, &l)
		if err == nil && l.Type == raft.LogCommand {
			err = preview.Read(l.Data)
		}
		if errors.Is(err, raft.ErrLogNotFound) {
			break
		}
		if err != nil {
			r.warnf("cannot read entry %d: %v; later membership and permission changes are unavailable until this member has caught up", next, err)
			return preview, false
		}
	}
	return preview, true
}
