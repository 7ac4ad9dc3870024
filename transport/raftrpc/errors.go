package raftrpc

import "errors"

var (
	// ErrClosed means that the transport was closed.
	ErrClosed = errors.New("raft transport is closed")
	// ErrNoRaft means that no raft instance is attached, or that the caller's instance was retired.
	// In the second case the peer may have handled the request.
	ErrNoRaft = errors.New("no raft instance is attached")
	// ErrBusy means that raft did not receive a request within its sender's timeout. The request
	// was not handled.
	ErrBusy = errors.New("raft is busy")
	// ErrRemote wraps the text of an error that the peer sent as its answer.
	ErrRemote = errors.New("the peer returned an error")
	// ErrWrongServer means that a request reached a server other than its target. This happens when
	// an address is given to another server.
	ErrWrongServer = errors.New("request is addressed to a different server")
	// ErrTooLarge means that something exceeds a limit of the protocol.
	ErrTooLarge = errors.New("exceeds the raft transport limit")
	// ErrFrame means that the received bytes are not a frame of this protocol.
	ErrFrame = errors.New("malformed raft frame")
	// ErrSnapshotBody means that a snapshot is shorter or longer than declared.
	ErrSnapshotBody = errors.New("snapshot body does not match its declared size")
	// ErrUnverifiedCommit means that a request's commit index lies beyond the last entry that the
	// request checks or appends.
	ErrUnverifiedCommit = errors.New("commit index exceeds the last verified log index")
	// ErrTermOnly means that raft tried to send an entry of which only index and term are left.
	// Nothing was sent. raft will send a snapshot instead.
	ErrTermOnly = errors.New("the entry was compacted after a snapshot; only its term is available")
	// ErrUnresponsive means that a snapshot was not sent because the peer did not answer
	// heartbeats. By now it may answer again: raft will send its newest snapshot.
	ErrUnresponsive = errors.New("the peer is not responding to heartbeats")
	// ErrRejected means that this server's raft answered a request of HandleLocally without success.
	ErrRejected = errors.New("raft rejected the request")
)
