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
	// ErrWrongServer means that a link leads to a server other than the target or the sender of a request, for example
	// because an address was reassigned.
	ErrWrongServer = errors.New("the peer is a different server")
	// ErrMalformed means that a payload is not a message of this protocol.
	ErrMalformed = errors.New("malformed raft message")
	// ErrSnapshotBody means that a snapshot is shorter or longer than declared.
	ErrSnapshotBody = errors.New("snapshot body does not match its declared size")
	// ErrUnverifiedCommit means that a request's commit index is beyond both its previous index and its entries.
	ErrUnverifiedCommit = errors.New("commit index exceeds the last verified log index")
	// ErrTermOnly means that raft tried to send a compacted entry. Nothing was sent, and raft will send a snapshot
	// instead.
	ErrTermOnly = errors.New("the entry was compacted after a snapshot; only its term is available")
	// ErrUnresponsive means that a snapshot was not sent because there was no link to the peer. raft will retry with its
	// latest snapshot.
	ErrUnresponsive = errors.New("the peer was unreachable")
	// ErrRejected means that the local raft instance rejected a request from HandleLocally.
	ErrRejected = errors.New("raft rejected the request")
)
