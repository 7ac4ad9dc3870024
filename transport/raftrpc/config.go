package raftrpc

import (
	"context"
	"errors"
	"time"

	"holdfast/transport/link"

	"github.com/hashicorp/raft"
)

// Default timeouts for [Config].
const (
	// DefaultHeartbeatTimeout allows for a round trip on a slow network.
	DefaultHeartbeatTimeout = time.Second
	// DefaultVoteTimeout also allows for a voter's syncs.
	DefaultVoteTimeout = time.Second
	// DefaultAppendTimeout leaves a follower enough time for a slow fsync.
	DefaultAppendTimeout = 10 * time.Second
	// DefaultInstallProgressTimeout allows transfers as slow as 26 KB/s, or one chunk per 10 seconds.
	DefaultInstallProgressTimeout = 10 * time.Second
	// DefaultInstallResponseTimeout gives the receiver time to restore the snapshot.
	DefaultInstallResponseTimeout = time.Minute
)

// TermOnly is the raft.LogType of a placeholder that has only an index and a term. The log store returns it for the
// last entry of the latest snapshot once that entry is compacted. raft can put a placeholder in a request that races
// with compaction. Such a request is never sent, and is rejected if received.
const TermOnly raft.LogType = 255

// Log is a raft log whose entries can be read before they are durable, such as holdfast/wal.Log. Its methods must be safe
// for concurrent use.
type Log interface {
	// GetLog reads an entry, like the method of raft.LogStore.
	GetLog(index uint64, entry *raft.Log) error
	// Appended returns a channel that is closed when entries are next added.
	Appended() <-chan struct{}
	// Synced returns a channel that is closed once the entries up to index are durable.
	Synced(index uint64) <-chan struct{}
	// VerifySynced returns an error if an entry up to index is not durable. Only assertions call it.
	VerifySynced(index uint64) error
}

// noLog is the default of Config.Log.
type noLog struct{}

func (noLog) GetLog(uint64, *raft.Log) error { return raft.ErrLogNotFound }
func (noLog) Appended() <-chan struct{}      { return nil }
func (noLog) VerifySynced(uint64) error      { return nil }

func (noLog) Synced(uint64) <-chan struct{} {
	synced := make(chan struct{})
	close(synced)
	return synced
}

// Config configures a [Transport]. Fields without a default are required.
type Config struct {
	// LocalID identifies this server, as in raft's configuration.
	LocalID raft.ServerID
	// Links carries the requests, and provides this server's address. [New] registers its handlers, so it must not have
	// been started.
	Links *link.Manager
	// Locate returns the current address of a peer whose configured address is addr. A wrong result is harmless,
	// because a link identifies its peer. The default is [HostPort]. It must be safe for concurrent use and
	// must not block.
	Locate func(peer raft.ServerID, addr raft.ServerAddress) raft.ServerAddress
	// AppliedIndex returns the last log index that the state machine has applied; raft's own applied index can run
	// ahead of it. It must be safe for concurrent use and must not block.
	AppliedIndex func() uint64
	// LastSnapshot returns the last log index and term of the latest fully applied snapshot, or zeros (the default) if
	// there is none. If that entry is compacted, the log store must return it with type [TermOnly]. LastSnapshot is
	// called concurrently for requests that start below the applied index.
	LastSnapshot func() (index, term uint64)
	// Admit is called before each inbound request is handled. An error rejects the request and is sent to the peer. By
	// default all requests are admitted. It must be safe for concurrent use. It may block only for [ClassVote], and must
	// then return when ctx is done.
	Admit func(ctx context.Context, from *link.Link, class Class, sender raft.RPCHeader) error
	// CheckPeer, if not nil, is called before each outbound request. If it returns an error, nothing is sent. It must be
	// safe for concurrent use and must not block.
	CheckPeer func(to *link.Link) error
	// CheckCampaign, if not nil, is called with this server's last log index and term before each vote or pre-vote
	// request. An error aborts the request.
	CheckCampaign func(index, term uint64) error
	// CheckAppend, if not nil, is called before each AppendEntries, including heartbeats. If it returns an error,
	// nothing is sent. It must be safe for concurrent use and must not block.
	CheckAppend func() error
	// CurrentTerm, if not nil, returns raft's current term. Entries and snapshots are not sent for earlier terms. It
	// must be safe for concurrent use and must not block.
	CurrentTerm func() uint64
	// Servers, if not nil, returns the servers of raft's latest configuration. It lets this server vote for a candidate
	// whose addition or promotion it has missed. It must be safe for concurrent use and must not block.
	Servers func() []raft.Server
	// Log is this server's log. Without it, requests are not pipelined, and raft's log store must sync before it returns.
	Log Log
	// WindowShift is how often the 8 MiB of requests in flight to a follower are halved, for a server with little memory.
	WindowShift uint
	// CommitIndex, if not nil, returns raft's commit index for pipelined requests. It must be safe for concurrent use and
	// must not block.
	CommitIndex func() uint64
	// Replicates reports whether this server is the leader of term and the peer at addr is in its configuration.
	// A failed AppendEntries is sent again while it returns true. By default it returns false. It must be safe for
	// concurrent use and must not block.
	Replicates func(term uint64, peer raft.ServerID, addr raft.ServerAddress) bool
	// OnAppend, if not nil, is called with the round-trip time and the error of every AppendEntries that is not
	// suppressed. It must be safe for concurrent use and must not block.
	OnAppend func(peer raft.ServerID, addr raft.ServerAddress, class Class, took time.Duration, err error)
	// OnSendSnapshot and OnReceiveSnapshot, if not nil, are called when the transfer of a snapshot begins, and the
	// function that they return when the snapshot has been installed or has failed. They must be safe for concurrent
	// use and must not block.
	OnSendSnapshot, OnReceiveSnapshot func(peer raft.ServerID) (ended func(error))

	// The next three timeouts are minimums, which grow with [link.Measurement.Latency].

	// HeartbeatTimeout bounds a heartbeat. Any request waits this long for a link. Default: [DefaultHeartbeatTimeout].
	HeartbeatTimeout time.Duration
	// VoteTimeout bounds vote, pre-vote and TimeoutNow requests. Default: [DefaultVoteTimeout].
	VoteTimeout time.Duration
	// AppendTimeout bounds a non-heartbeat AppendEntries, plus one second per 32 KiB. Default: [DefaultAppendTimeout].
	AppendTimeout time.Duration
	// InstallProgressTimeout bounds sending or receiving one snapshot chunk. Default: [DefaultInstallProgressTimeout].
	InstallProgressTimeout time.Duration
	// InstallResponseTimeout bounds the wait for a response after the last chunk, plus one second per MiB. Default:
	// [DefaultInstallResponseTimeout].
	InstallResponseTimeout time.Duration
}

// validate returns an error if a required field is missing.
func (c *Config) validate() error {
	switch {
	case c.LocalID == "" || len(c.LocalID) > maxNameBytes:
		return errors.New("raftrpc: config: LocalID is empty or too long; set it to the server's ID, at most 512 bytes")
	case c.Links == nil:
		return errors.New("raftrpc: config: Links is missing; set it to the member's link manager")
	case c.AppliedIndex == nil:
		return errors.New(
			"raftrpc: config: AppliedIndex is missing; set it to a function that returns the applied index")
	}
	return nil
}

// setDefaults fills in the optional fields that are not set.
func (c *Config) setDefaults() {
	if c.LastSnapshot == nil {
		c.LastSnapshot = func() (index, term uint64) { return 0, 0 }
	}
	if c.Locate == nil {
		c.Locate = func(_ raft.ServerID, addr raft.ServerAddress) raft.ServerAddress { return HostPort(addr) }
	}
	if c.Admit == nil {
		c.Admit = func(context.Context, *link.Link, Class, raft.RPCHeader) error { return nil }
	}
	if c.CheckPeer == nil {
		c.CheckPeer = func(*link.Link) error { return nil }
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
	if c.Servers == nil {
		c.Servers = func() []raft.Server { return nil }
	}
	if c.Log == nil {
		c.Log = noLog{}
	}
	if c.CommitIndex == nil {
		c.CommitIndex = func() uint64 { return 0 }
	}
	if c.Replicates == nil {
		c.Replicates = func(uint64, raft.ServerID, raft.ServerAddress) bool { return false }
	}
	ignoreSnapshot := func(raft.ServerID) func(error) { return func(error) {} }
	if c.OnSendSnapshot == nil {
		c.OnSendSnapshot = ignoreSnapshot
	}
	if c.OnReceiveSnapshot == nil {
		c.OnReceiveSnapshot = ignoreSnapshot
	}
	if c.OnAppend == nil {
		c.OnAppend = func(raft.ServerID, raft.ServerAddress, Class, time.Duration, error) {}
	}
	defaultTimeout(&c.HeartbeatTimeout, DefaultHeartbeatTimeout)
	defaultTimeout(&c.VoteTimeout, DefaultVoteTimeout)
	defaultTimeout(&c.AppendTimeout, DefaultAppendTimeout)
	defaultTimeout(&c.InstallProgressTimeout, DefaultInstallProgressTimeout)
	defaultTimeout(&c.InstallResponseTimeout, DefaultInstallResponseTimeout)
}

func defaultTimeout(timeout *time.Duration, fallback time.Duration) {
	if *timeout <= 0 {
		*timeout = fallback
	}
}
