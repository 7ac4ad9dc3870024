package jepsen

import (
	"net"
	"sync"
)

// Behavior describes how a client misbehaves on its connection during an operation. With the empty Behavior, the client
// sends the whole request immediately and reads the response as it arrives.
type Behavior string

// Kinds of client misbehavior.
const (
	// SendsInPieces sends the request in several segments, with pauses between them.
	SendsInPieces Behavior = "in-pieces"
	// ReadsSlowly reads the response in small pieces, with pauses between them.
	ReadsSlowly Behavior = "reads-slowly"
	// Pauses stops reading at a random point in the response for up to a few seconds.
	Pauses Behavior = "pauses"
	// NeverReads sends the request, and leaves the connection open without reading it (see UnreadConns).
	NeverReads Behavior = "never-reads"
	// TruncatesRequest closes the connection before the request is complete, so the operation is guaranteed to fail.
	TruncatesRequest Behavior = "truncates-request"
	// AbandonsResponse closes the connection after reading part or none of the response.
	AbandonsResponse Behavior = "abandons-response"
	// DelaysLastByte delays the last byte of the request until the workload releases it.
	DelaysLastByte Behavior = "delays-last-byte"
)

// GivesUp reports whether the client abandons all or part of the response, in which case a missing response is not a
// violation.
func (k Behavior) GivesUp() bool {
	return k == NeverReads || k == TruncatesRequest || k == AbandonsResponse
}

// UnreadConns holds connections that clients never read. They stay open until Close is called, even after the workload has
// finished.
type UnreadConns struct {
	mu    sync.Mutex
	conns []net.Conn
}

// Keep holds c open until Close is called.
func (u *UnreadConns) Keep(c net.Conn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.conns = append(u.conns, c)
}

// Close closes all held connections.
func (u *UnreadConns) Close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, c := range u.conns {
		_ = c.Close() // the response is not needed
	}
	u.conns = nil
}
