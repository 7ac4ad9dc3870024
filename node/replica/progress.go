package replica

import "time"

// installCheck is how often AwaitProgress looks whether raft takes over a snapshot.
const installCheck = time.Second

// AwaitProgress returns when this member has shown that it works: its state can be read, and raft's main
// loop takes requests. If one of them hangs, AwaitProgress does not return before the member has stopped.
//
// While raft takes over a leader's snapshot, it takes no requests, and may do so for minutes. package raftrpc
// ends that if it makes no progress.
func (r *Replica) AwaitProgress() {
	r.StoreStats() // needs the lock of the state
	done := make(chan struct{})
	go func() {
		defer close(done)
		rf := r.currentRaft()
		_ = rf.await(rf.VerifyLeader()) // the result does not matter
	}()
	tick := time.NewTicker(installCheck)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return
		case <-tick.C:
			if r.transport.Installing() {
				return
			}
		}
	}
}
