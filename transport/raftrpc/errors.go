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
	// ErrRemote wraps the text of an error returned by the peer.
	ErrRemote = errors.New("the peer returned an error")
	// ErrWrongServer means that a request reached a server other than its target, for example because an address was
	// reassigned.
	ErrWrongServer = errors.New("request is addressed to a different server")
	// ErrTooLarge means that a frame or snapshot exceeds a protocol limit.
	ErrTooLarge = errors.New("exceeds the raft transport limit")
	// ErrFrame means that the received bytes are not a frame of this protocol.
	ErrFrame = errors.New("malformed raft frame")
	// ErrSnapshotBody means that a snapshot is shorter or longer than declared.
	ErrSnapshotBody = errors.New("snapshot body does not match its declared size")
	// ErrUnverifiedCommit means that a request's commit index is beyond both its previous index and its entries.
	ErrUnverifiedCommit = errors.New("commit index exceeds the last verified log index")
	// ErrTermOnly means that raft tried to send a compacted entry. Nothing was sent, and raft will send a snapshot
	// instead.
	ErrTermOnly = errors.New("the entry was compacted after a snapshot; only its term is available")
	// ErrUnresponsive means that a snapshot was not sent because the peer was not responding to heartbeats. raft will
	// retry with its latest snapshot.
	ErrUnresponsive = errors.New("the peer is not responding to heartbeats")
	// ErrRejected means that the local raft instance rejected a request from HandleLocally.
	ErrRejected = errors.New("raft rejected the request")
)
