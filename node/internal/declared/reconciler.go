package declared

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/auth"
	"holdfast/node/internal/members"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

// Member is the replica of a [Reconciler].
type Member interface {
	// Access returns the applied users and roles. isNew is set until the cluster version has been applied.
	Access() (_ *access.Access, isNew bool)
	// Replayed reports whether the member has applied the log that it had at its start.
	Replayed() bool
	// Leader returns the leader's address, or "" if it is unknown or isSelf is set.
	Leader() (addr string, isSelf bool)
	// OtherVoters returns the addresses of the voters, except this member.
	OtherVoters() []string
	// Replace proposes the command. A rejection is a *kernel.Error.
	Replace(context.Context, *kernel.ReplaceAccess) error
	PeerClient() peer.Client
	ElectionTimeout() time.Duration
	RequestTimeout() time.Duration
}

// Reconciler is one member's part in applying the users file. It offers the member's file, votes on the offers of all members and, on
// the leader, decides on them.
type Reconciler struct {
	file   *File // nil if this member has none
	member Member
	log    *logs.Logger

	offering, deciding chan struct{} // semaphores
	mayInitialize      atomic.Bool   // see Initialize
	// initializedAt is the revision of the users at which a new cluster last matched an offer, or 0.
	initializedAt atomic.Uint64
	pending       atomic.Pointer[[]string]
}

// NewReconciler returns the reconciler of a member. file may be nil.
func NewReconciler(file *File, member Member, log *logs.Logger) *Reconciler {
	r := &Reconciler{file: file, member: member, log: log, offering: make(chan struct{}, 1), deciding: make(chan struct{}, 1)}
	r.pending.Store(new([]string))
	return r
}

// offer requests that the leader apply a member's file.
type offer struct {
	// Revision is the revision of the users with which the member has compared its passwords.
	Revision    uint64
	Declaration encoded
	// Hashes has an element for each present user: the hash of a password that needs a vote, or "".
	Hashes []string
}

// decision is the leader's response to an offer. It is zero if the offer was applied.
type decision struct {
	// Undecided is set if the offer should be repeated.
	Undecided bool
	// Outvoted is set if no majority has the declaration. Otherwise, OutvotedUsers lists the users whose password no majority has.
	Outvoted      bool
	OutvotedUsers []string
}

var offerMethod = peer.Method[offer, decision]{Service: members.Service, Name: "offer-users"}

// Register registers the reconciler's RPCs with s.
func (r *Reconciler) Register(s *peer.Server) {
	offerMethod.Handle(s, func(ctx context.Context, _ peer.Caller, o offer) (decision, error) { return r.decide(ctx, o) })
	ballotMethod.Handle(s, func(ctx context.Context, _ peer.Caller, b ballot) (vote, error) { return r.vote(ctx, b), nil })
}

// Run compares the file with the store after each read by [File.Watch]. It returns when ctx is done.
func (r *Reconciler) Run(ctx context.Context) {
	for r.file != nil {
		select {
		case <-r.file.polled:
			r.Reconcile(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// Initialize allows this member, as the leader of a new cluster, to apply offers. The cluster must have its initial data by then.
// Initialize offers this member's file, if it has one, and reports whether the users match an offer, including root's password.
// Authentication is then enabled.
func (r *Reconciler) Initialize(ctx context.Context) bool {
	r.mayInitialize.Store(true)
	r.Reconcile(ctx)
	current, _ := r.member.Access()
	return current.Enabled && current.Revision == r.initializedAt.Load()
}

// Pending describes the parts of this member's file that the leader has declined to apply.
func (r *Reconciler) Pending() []string { return *r.pending.Load() }

// Reconcile offers the file to the leader if it differs from the store. It does nothing on a member without a file.
func (r *Reconciler) Reconcile(ctx context.Context) {
	if r.file == nil || !acquire(ctx, r.offering) {
		return
	}
	defer func() { <-r.offering }()
	c := r.file.latest.Load()
	if !c.isStable || !r.member.Replayed() {
		return
	}
	o, err := r.newOffer(ctx, c)
	if err != nil {
		return // the member is stopping, or logins have filled the queue for hashing
	}
	var result decision
	if o != nil {
		result, err = r.submit(ctx, o)
	}

	const cause = "is not in effect, because a majority of the voters have other content or do not respond"
	var pending []string
	switch {
	case result.Undecided:
		return
	case err != nil:
		pending = append(pending, fmt.Sprintf("users file: %s is not in effect: %v", r.file.path, err))
	case result.Outvoted:
		pending = append(pending, fmt.Sprintf("users file: %s %s", r.file.path, cause))
	}
	for _, name := range result.OutvotedUsers {
		pending = append(pending, fmt.Sprintf("users file: the password of user %q %s", name, cause))
	}
	pending = abbreviated(pending, "users file: %d more passwords are not in effect")
	previous := *r.pending.Swap(&pending)
	if len(previous) > 0 && len(pending) == 0 && c.declaration != nil {
		r.log.Infof("users file: the store matches %s again", r.file.path)
	}
}

// newOffer returns the offer of c, or nil if c is invalid or would change nothing. A new cluster waits for an offer even then.
func (r *Reconciler) newOffer(ctx context.Context, c *contents) (*offer, error) {
	if c.declaration == nil {
		return nil, nil
	}
	current, isNew := r.member.Access()
	hashes := make([]string, len(c.passwords))
	began := time.Now()
	for i, p := range c.passwords {
		name := c.declaration.present.Users[i].Name
		stored := current.User(name)
		isRoot := name == access.RootName
		// After a restart, checking thousands of passwords takes minutes. That is spread over many calls, so that a file that
		// changes meanwhile takes effect first.
		canWait := p != nil && p.isFromStart && stored != nil && !isNew && !isRoot
		if p == nil || canWait && time.Since(began) > pollInterval {
			continue
		}
		hash, err := p.hashFor(r.file.checker, stored)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		if stored == nil || hash != stored.Password || isNew && isRoot { // see confirmsRoot
			hashes[i] = hash
		}
	}
	if !isNew && cmp.Or(hashes...) == "" {
		if _, changes := c.declaration.apply(current, hashes); len(changes) == 0 {
			return nil, nil
		}
	}
	return &offer{Revision: current.Revision, Declaration: c.encoded, Hashes: hashes}, nil
}

// submit passes an offer to the leader. The error is the leader's. If the leader is unreachable, the offer is undecided.
func (r *Reconciler) submit(ctx context.Context, o *offer) (decision, error) {
	addr, isSelf := r.member.Leader()
	switch {
	case isSelf:
		return r.decide(ctx, *o)
	case addr == "":
		return decision{Undecided: true}, nil
	}
	ctx, cancel := latency.WithTimeout(ctx, r.member.RequestTimeout())
	defer cancel()
	result, err := offerMethod.Call(ctx, r.member.PeerClient(), addr, *o)
	if err != nil && !hasResponded(err) {
		return decision{Undecided: true}, nil
	}
	return result, err
}

// decide runs on the leader. It applies the part of an offer that a majority of the voters has.
func (r *Reconciler) decide(ctx context.Context, o offer) (result decision, _ error) {
	undecided := decision{Undecided: true}
	if !acquire(ctx, r.deciding) {
		return undecided, nil
	}
	defer func() { <-r.deciding }()
	current, isNew := r.member.Access() // before the poll; see the package comment
	if _, isLeader := r.member.Leader(); !isLeader || current.Revision != o.Revision || isNew && !r.mayInitialize.Load() {
		return undecided, nil
	}
	d, err := o.Declaration.decode()
	if err != nil || len(o.Hashes) != len(d.present.Users) {
		return result, errors.Join(errors.New("the offer of a users file is malformed"), err)
	}

	votes := r.poll(ctx, ballot{Digest: o.Declaration.digest(), Hashes: o.Hashes})
	switch {
	case !votes.isMajority(votes.responses):
		return undecided, nil
	case !votes.isMajority(votes.declaration):
		return decision{Outvoted: true}, nil
	}
	hashes := slices.Clone(o.Hashes)
	for i, hash := range hashes {
		if hash != "" && !votes.isMajority(votes.passwords[i]) {
			hashes[i] = ""
			result.OutvotedUsers = append(result.OutvotedUsers, d.present.Users[i].Name)
		}
	}
	next, changes := d.apply(current, hashes)
	initializes := isNew && d.confirmsRoot(hashes)
	if initializes && !current.Enabled {
		if next, err = auth.Enable(next); err != nil {
			return result, err
		}
		changes = slices.Insert(changes, 0, "enabled authentication")
	}

	revision := current.Revision
	if len(changes) > 0 {
		revision++
		// The quota is not checked, because a full store must still be able to revoke access. access.MaxBytes bounds the excess.
		switch err := r.member.Replace(ctx, kernel.NewReplaceAccess(next)); {
		case errors.Is(err, kernel.ErrLimit):
			return decision{}, fmt.Errorf("%w; remove unused users, roles or tokens", err)
		case err != nil: // the users or the leader have changed, and the next offer finds out whether the command was applied
			return undecided, nil
		}
		r.log.Infof("users file: %s", strings.Join(abbreviated(changes, "and %d more changes"), ", "))
	}
	if initializes {
		r.initializedAt.Store(revision)
	}
	return result, nil
}

// confirmsRoot reports whether the hashes that a majority has accepted determine root's password. Otherwise, a restored cluster could
// serve with the password in its snapshot.
func (d *declaration) confirmsRoot(hashes []string) bool {
	i := slices.IndexFunc(d.present.Users, func(u access.User) bool { return u.Name == access.RootName })
	return i >= 0 && (d.present.Users[i].Password == "" || hashes[i] != "")
}

// hasResponded reports whether the error of a call is the response of the peer, such as a build that lacks the method.
func hasResponded(err error) bool {
	failure, ok := errors.AsType[*peer.Error](err)
	return ok && failure.Remote
}

// acquire takes a semaphore, or returns false when ctx is done.
func acquire(ctx context.Context, semaphore chan<- struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}
