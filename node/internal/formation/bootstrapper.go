package formation

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"holdfast/internal/invariant"
	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/members"
	"holdfast/wal/durable"
)

// Survey is the result of querying the other nodes once.
type Survey struct {
	// Cluster is the ID of an existing cluster that was reported to this server at any time, or 0.
	Cluster uint64
	// Responded lists the nodes that responded. Silent lists the other nodes that gossip reports, unless they have
	// left.
	Responded, Silent []Peer
	// Down counts the nodes in the join list that are definitely not running.
	Down int
	// Unknown is the error for an entry of the join list at which a node might be running, or nil.
	Unknown error
	// Backup is nil if the backup location does not matter, or holds no backup. Otherwise it is ErrListing, or describes the
	// backup or the failure to list the location.
	Backup error
}

// ErrListing means that the first listing of the backup location is still in progress.
var ErrListing = errors.New("checking that the backup location holds no backup")

// Peer describes another node in a [Survey].
type Peer struct {
	Name string
	Addr string // peer address, as host:port
	// Cluster is the ID of the cluster of which the node is a member, or 0.
	Cluster uint64
	// Expect is the node's value of --bootstrap-expect.
	Expect int
	// The remaining fields are set only for a node that responded.
	Member   uint64
	Idle     bool // the node is a server without a cluster
	HasData  bool // the node holds data from a cluster that it has left
	Acceptor Acceptor
	// RootPassword is the node's Config.HasRootPassword, or nil if its build does not report that.
	RootPassword *bool
}

// Doubt returns why a cluster may exist although the survey found none, or nil.
func (s *Survey) Doubt() error { return cmp.Or(s.Unknown, s.checkNoData()) }

// checkNoData returns an error if any responding server holds data from a cluster that it has left, because that
// cluster may still exist and only be temporarily down.
func (s *Survey) checkNoData() error {
	for _, p := range s.Responded {
		if p.HasData {
			return fmt.Errorf("%s at %s has data from an earlier cluster; start a member of that cluster, run 'holdfast recover' on that data, or delete it",
				p.Name, p.Addr)
		}
	}
	return nil
}

// Config describes the server that a [Bootstrapper] acts for.
type Config struct {
	Name    string
	Addr    string // advertised peer address, as host:port
	DataDir string
	Log     *logs.Logger
	// HasRootPassword is set if the server would enable authentication as the first leader.
	HasRootPassword bool
}

// Bootstrapper decides whether an idle server may create a cluster, and with which servers. It also holds that server's
// member ID. [Bootstrapper.Step] must not be called concurrently.
type Bootstrapper struct {
	cfg        Config
	waitReason string // last logged reason for waiting
	// waitsForBackup is set if nothing but Survey.Backup prevented the last step.
	waitsForBackup atomic.Bool

	mu       sync.Mutex
	acceptor Acceptor
}

// NewBootstrapper returns a Bootstrapper whose member ID is 0 until Reset or Load is called.
func NewBootstrapper(cfg Config) *Bootstrapper { return &Bootstrapper{cfg: cfg} }

// Reset discards the state in memory, and assigns a random member ID.
func (b *Bootstrapper) Reset() {
	b.setAcceptor(Acceptor{Peer: members.Peer{ID: NewMemberID()}})
}

// Load reads the state of a server that has no log. A new server gets a random member ID.
func (b *Bootstrapper) Load() error {
	path := datadir.BootstrapPath(b.cfg.DataDir)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		b.Reset()
		return nil
	}
	if err != nil {
		return fmt.Errorf("identity: %w", err)
	}

	var saved Acceptor
	err = json.Unmarshal(data, &saved)
	valid := err == nil && saved.ID != 0 && len(saved.Voters) <= kernel.MaxMembers
	if !valid {
		return fmt.Errorf(
			"identity: %s: %w; delete the file, and start this server while the other servers are running",
			path, datadir.ErrDamaged)
	}
	b.setAcceptor(saved)
	return nil
}

// save persists the acceptor state before making it visible to other servers.
func (b *Bootstrapper) save(next Acceptor) error {
	data, err := json.Marshal(next)
	if err == nil {
		err = durable.ReplaceFile(datadir.BootstrapPath(b.cfg.DataDir), data)
	}
	if err != nil {
		return fmt.Errorf("%w; check that the disk is writable and has free space", err)
	}
	b.setAcceptor(next)
	return nil
}

func (b *Bootstrapper) setAcceptor(a Acceptor) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.acceptor = a
}

// Acceptor returns this server's Paxos state, which it reports to the other servers.
func (b *Bootstrapper) Acceptor() Acceptor {
	b.mu.Lock()
	defer b.mu.Unlock()
	own := b.acceptor
	own.Addr = b.cfg.Addr
	return own
}

// Identity returns this server's identity in the configuration that it has accepted. ok is false if the server is not
// part of that configuration. The identity may be used only once the configuration has been chosen.
func (b *Bootstrapper) Identity() (id datadir.Identity, ok bool) {
	own := b.Acceptor()
	if !slices.ContainsFunc(own.Voters, func(v members.Peer) bool { return v.ID == own.ID }) {
		return id, false
	}
	return NewIdentity(own.ID, own.Voters), true
}

// Step takes one step toward creating a cluster of at least expect servers, unless a cluster may exist already.
// hasQuorum reports whether enough servers responded, so that the next step should follow soon. chosen reports whether
// they have agreed on a configuration. If the step makes no progress because of an error, the reason is logged.
func (b *Bootstrapper) Step(survey *Survey, expect int) (hasQuorum, chosen bool) {
	others, err := b.quorum(survey, expect)
	own := b.Acceptor()
	// Empty servers next to a backup have probably lost their data, and clients would see an empty store. Once this server has
	// accepted a configuration, the backup may be that of its own cluster.
	blocked := err == nil && own.Voters == nil && survey.Backup != nil
	b.waitsForBackup.Store(blocked && !errors.Is(survey.Backup, ErrListing))
	if blocked {
		err = survey.Backup
	}
	if err != nil {
		b.logWait(err)
		return false, false
	}
	next, chosen := own.step(others)
	changed := next.Promised != own.Promised || next.Accepted != own.Accepted
	if changed {
		if err := b.save(next); err != nil {
			b.logWait(err)
			return true, false
		}
	}
	invariant.Check(func() error { return b.Acceptor().verify(own, others, chosen) })
	return true, chosen
}

// WaitsForBackup reports whether the last step found enough servers, but a backup or a location that cannot be listed.
func (b *Bootstrapper) WaitsForBackup() bool { return b.waitsForBackup.Load() }

var errTooFew = errors.New("waiting for more servers")

// quorum returns the states of the other idle servers with --bootstrap-expect, or an error if they do not form a quorum
// with this server. Only direct responses count: gossip can prevent a quorum, but cannot create one. There is no
// timeout, because proceeding without a quorum could create a second cluster.
func (b *Bootstrapper) quorum(s *Survey, expect int) ([]Acceptor, error) {
	if s.Cluster != 0 {
		return nil, fmt.Errorf("cluster %x exists, but none of its members is reachable; start them, or restart this server if that cluster no longer exists",
			s.Cluster)
	}
	if err := s.checkNoData(); err != nil {
		return nil, err
	}
	candidates := map[uint64]Acceptor{}
	names := map[string]bool{b.cfg.Name: true}
	var uncounted []string // idle servers without --bootstrap-expect
	for _, p := range s.Responded {
		names[p.Name] = true
		if p.Idle && p.Expect == 0 {
			uncounted = append(uncounted, p.Name)
		}
		if !p.Idle || p.Expect == 0 {
			continue
		}
		if p.Expect != expect {
			return nil, fmt.Errorf(
				"%s at %s has --bootstrap-expect %d, but this server has %d; use the same value on all servers",
				p.Name, p.Addr, p.Expect, expect)
		}
		if err := b.checkRootPassword(p); err != nil {
			return nil, err
		}
		candidates[p.Member] = p.Acceptor
	}
	unresponsive := 0
	for _, p := range s.Silent {
		if p.Cluster != 0 {
			return nil, fmt.Errorf("gossip reports a cluster member at %s, but it is unreachable; start that server, or restart all new servers if it no longer exists",
				p.Addr)
		}
		if p.Expect != 0 && !names[p.Name] {
			unresponsive++
		}
	}
	if len(candidates)+1 < expect && len(uncounted) > 0 {
		slices.Sort(uncounted) // a message that changes is logged again
		return nil, fmt.Errorf("found %d of %d servers, because those without --bootstrap-expect do not count: %s; restart them with --bootstrap-expect %[2]d",
			len(candidates)+1, expect, strings.Join(slices.Compact(uncounted), ", "))
	}
	unresponsive = max(unresponsive, s.Down)
	switch {
	case len(candidates)+1 < expect:
		return nil, fmt.Errorf("%w: found %d of %d", errTooFew, len(candidates)+1, expect)
	case s.Unknown != nil:
		return nil, s.Unknown
	case unresponsive >= expect:
		return nil, fmt.Errorf("%d known servers are down, and with --bootstrap-expect %d they may already have formed a cluster; start them, or remove them from the join list and run 'holdfast force-leave --prune'",
			unresponsive, expect)
	}
	return slices.SortedFunc(maps.Values(candidates), func(x, y Acceptor) int { return cmp.Compare(x.ID, y.ID) }), nil
}

// checkRootPassword returns an error if only one of this server and p has an initial root password. The first election would
// then decide whether the cluster has authentication.
func (b *Bootstrapper) checkRootPassword(p Peer) error {
	const advice = "so the cluster could start without authentication; set it on all servers"
	switch {
	case p.RootPassword == nil || *p.RootPassword == b.cfg.HasRootPassword:
		return nil
	case b.cfg.HasRootPassword:
		return fmt.Errorf("%s at %s lacks this server's --initial-root-password-file or --users-file, %s", p.Name, p.Addr, advice)
	default:
		return fmt.Errorf("this server lacks the --initial-root-password-file or --users-file of %s at %s, %s", p.Name, p.Addr, advice)
	}
}

// logWait logs why this server is not creating a cluster, if the reason has changed.
func (b *Bootstrapper) logWait(reason error) {
	if reason.Error() == b.waitReason {
		return
	}
	b.waitReason = reason.Error()
	if errors.Is(reason, errTooFew) || errors.Is(reason, ErrListing) {
		b.cfg.Log.Infof("bootstrap: %s", b.waitReason)
		return
	}
	b.cfg.Log.Warnf("bootstrap: not creating a cluster: %s", b.waitReason)
}
