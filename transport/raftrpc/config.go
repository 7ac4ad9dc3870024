package raftrpc

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// These timeouts are used when a [Config] sets none.
const (
	// DefaultHeartbeatTimeout is twice the heartbeat timeout of raft in the daemon (500 ms).
	DefaultHeartbeatTimeout = time.Second
	// DefaultVoteTimeout is twice the daemon's election timeout. A vote is useful only for one.
	DefaultVoteTimeout = time.Second
	// DefaultAppendTimeout leaves a follower enough time for a slow fsync.
	DefaultAppendTimeout = 10 * time.Second
	// DefaultInstallProgressTimeout allows senders down to 26 KB/s: one chunk in 10 seconds.
	DefaultInstallProgressTimeout = 10 * time.Second
	// DefaultInstallAnswerTimeout leaves the receiver time to restore the snapshot.
	DefaultInstallResponseTimeout = time.Minute
	// DefaultIdleTimeout is much longer than the pauses of any connection in use.
	DefaultIdleTimeout = time.Minute
)

// TermOnly is the raft.LogType of an entry that the log store of package replica returns when only
// index and term are known: the last entry of the newest snapshot, if the log no longer has it. raft
// reads the entries of a request one by one, and meanwhile a snapshot may remove some of them from the
// log. So raft may pass such an entry to this package. It is never sent. If a peer sends one, the
// request is rejected.
const TermOnly raft.LogType = 255

// Config configures a [Transport]. Fields without a default are required.
type Config struct {
	// LocalID and LocalAddr identify this server, as in raft's configuration.
	LocalID   raft.ServerID
	LocalAddr raft.ServerAddress
	// Listener accepts the connections of peers. Their preamble has been read already. The
	// transport closes the listener.
	Listener net.Listener
	// Dial opens a connection to a peer and sends the preamble. It must return when its context
	// ends.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Locate returns the address to dial for a peer that has the address addr in raft's configuration. A wrong result
	// is harmless: every request names its target. The default is [HostPort]. It is called from any goroutine and must not block.
	Locate func(peer raft.ServerID, addr raft.ServerAddress) raft.ServerAddress
	// AppliedIndex returns the last log index that the state machine itself has applied. raft's own
	// applied index is not enough, because it runs ahead. AppliedIndex is called from any goroutine
	// and must not block.
	AppliedIndex func() uint64
	// LastSnapshot returns the last log index and term of the newest snapshot whose entries the state
	// machine has all applied, or zeros if there is none. The default returns zeros. raft's log store
	// must know the term of that entry even when the entry is gone, and then returns it with the
	// type [TermOnly]. LastSnapshot is called from any goroutine, for requests that begin below the
	// applied index.
	LastSnapshot func() (index, term uint64)
	// Admit is called before a request is handled, with its connection and its header. An error
	// rejects the request and is sent to the peer. By default all requests are admitted. Admit is
	// called from any goroutine.
	Admit func(c net.Conn, class Class, sender raft.RPCHeader) error
	// CheckCampaign is called before a vote or a pre-vote is requested, with the last index and
	// term of this server's log. An error stops the request. By default all are sent.
	CheckCampaign func(index, term uint64) error
	// CheckAppend is called before each AppendEntries, heartbeats included. An error stops it, and the
	// peer hears nothing. By default all are sent. It is called from any goroutine and must not block.
	CheckAppend func() error
	// CurrentTerm returns raft's current term. Entries and snapshots are not sent in an earlier one. By default all
	// are sent. It is called from any goroutine and must not block.
	CurrentTerm func() uint64
	// OnDisconnect is called when an inbound connection has ended, whichever side closed it, with
	// the peer that sent the last AppendEntries on it. It is called from the connection's goroutine
	// and must return at once. By default nothing is called.
	OnDisconnect func(peer raft.ServerID)
	// Replicates reports whether this server is the leader of term and the peer at addr belongs to
	// its configuration. Requests to an unresponsive peer are delayed for as long as it returns
	// true: see [Transport.Recheck]. By default it returns false. It is called from any goroutine
	// and must not block.
	Replicates func(term uint64, peer raft.ServerID, addr raft.ServerAddress) bool
	// OnAppend is called with the round-trip time of each AppendEntries that a peer has responded to, except
	// heartbeats. It is called from any goroutine and must return quickly. It may be nil.
	OnAppend func(peer raft.ServerID, addr raft.ServerAddress, took time.Duration)
	// OnConnError is called with the address and the cause when an inbound connection was closed because of
	// a peer's fault. It must not block. By default nothing is called.
	OnConnError func(peer net.Addr, cause error)

	// HeartbeatTimeout limits a heartbeat, dialling included. Default: [DefaultHeartbeatTimeout].
	HeartbeatTimeout time.Duration
	// VoteTimeout limits a vote, a pre-vote and a leadership transfer. Default:
	// [DefaultVoteTimeout].
	VoteTimeout time.Duration
	// AppendTimeout limits an AppendEntries other than a heartbeat. A second is added per MiB.
	// Default: [DefaultAppendTimeout].
	AppendTimeout time.Duration
	// InstallProgressTimeout limits each chunk of a snapshot, for sender and receiver. Default:
	// [DefaultInstallProgressTimeout].
	InstallProgressTimeout time.Duration
	// InstallResponseTimeout limits the wait for the answer after the last chunk. A second is added
	// per MiB. Default: [DefaultInstallAnswerTimeout].
	InstallResponseTimeout time.Duration
	// IdleTimeout is the time after which an inbound connection without a request is closed. An
	// outbound connection is not reused after half of it. Default: [DefaultIdleTimeout].
	IdleTimeout time.Duration
}

// complete returns c with its defaults set, or an error that names what is missing.
func (c Config) complete() (Config, error) {
	switch {
	case c.LocalID == "" || len(c.LocalID) > maxNameBytes:
		return c, errors.New("raftrpc: config: LocalID is empty or too long; set it to the server's ID, at most 512 bytes")
	case c.LocalAddr == "" || len(c.LocalAddr) > maxNameBytes:
		return c, errors.New("raftrpc: config: LocalAddr is empty or too long; set it to the address that peers dial, at most 512 bytes")
	case c.Listener == nil:
		return c, errors.New("raftrpc: config: Listener is missing; set it to the Raft listener returned by Mux.Listener")
	case c.Dial == nil:
		return c, errors.New("raftrpc: config: Dial is missing; set it to a function that opens a Raft connection")
	case c.AppliedIndex == nil:
		return c, errors.New("raftrpc: config: AppliedIndex is missing; set it to a function that returns the applied index")
	}
	if c.LastSnapshot == nil {
		c.LastSnapshot = func() (index, term uint64) { return 0, 0 }
	}
	if c.Locate == nil {
		c.Locate = func(_ raft.ServerID, addr raft.ServerAddress) raft.ServerAddress { return HostPort(addr) }
	}
	if c.Admit == nil {
		c.Admit = func(net.Conn, Class, raft.RPCHeader) error { return nil }
	}
	if c.CheckCampaign == nil {
		c.CheckCampaign = func(index, term uint64) error { return nil }
	}
	if c.CheckAppend == nil {
		c.CheckAppend = func() error { return nil }
	}
	if c.CurrentTerm == nil {
		c.CurrentTerm = func() uint64 { return 0 }
	}
	if c.OnDisconnect == nil {
		c.OnDisconnect = func(raft.ServerID) {}
	}
	if c.Replicates == nil {
		c.Replicates = func(uint64, raft.ServerID, raft.ServerAddress) bool { return false }
	}
	if c.OnConnError == nil {
		c.OnConnError = func(net.Addr, error) {}
	}
	for _, d := range []struct {
		field *time.Duration
		value time.Duration
	}{
		{&c.HeartbeatTimeout, DefaultHeartbeatTimeout},
		{&c.VoteTimeout, DefaultVoteTimeout},
		{&c.AppendTimeout, DefaultAppendTimeout},
		{&c.InstallProgressTimeout, DefaultInstallProgressTimeout},
		{&c.InstallResponseTimeout, DefaultInstallResponseTimeout},
		{&c.IdleTimeout, DefaultIdleTimeout},
	} {
		if *d.field <= 0 {
			*d.field = d.value
		}
	}
	return c, nil
}
