package declared

import (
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
	pending            atomic.Pointer[[]string]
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
	ballotMethod.Handle(s, func(ctx context.Context, _ peer.Caller, b ballot) (vote, error) { return r.vote(ctx, b) })
}

// Run compares the file with the store after each read by [File.Watch]. It returns when ctx is done.
func (r *Reconciler) Run(ctx context.Context) {
	for r.file != nil {
		select {
		case <-r.file.polled:
			r.reconcile(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// Initialize allows this member, as the leader of a new cluster, to apply the file and enable authentication. The cluster must have
// its initial data by then. Initialize also offers this member's file, and returns false if that should be repeated.
func (r *Reconciler) Initialize(ctx context.Context) (isDecided bool) {
	r.mayInitialize.Store(true)
	return r.file == nil || r.reconcile(ctx)
}

// Pending describes the parts of this member's file that the leader has declined to apply.
func (r *Reconciler) Pending() []string { return *r.pending.Load() }

// reconcile offers the file to the leader if it differs from the store. It returns false if the result is not known yet.
func (r *Reconciler) reconcile(ctx context.Context) (isDecided bool) {
	if !acquire(ctx, r.offering) {
		return false
	}
	defer func() { <-r.offering }()
	c := r.file.latest.Load()
	if !c.isStable || !r.member.Replayed() {
		return false
	}
	o, err := r.newOffer(ctx, c)
	if err != nil {
		return false // the member is stopping, or logins have filled the queue for hashing
	}
	var result decision
	if o != nil {
		result, err = r.submit(ctx, o)
	}

	const cause = "because a majority of the voters do not have the same"
	var pending []string
	switch {
	case result.Undecided:
		return false
	case err != nil:
		pending = append(pending, fmt.Sprintf("users file: %s is not in effect: %v", r.file.path, err))
	case result.Outvoted:
		pending = append(pending, fmt.Sprintf("users file: %s is not in effect, %s users and roles in theirs", r.file.path, cause))
	}
	for _, name := range result.OutvotedUsers {
		pending = append(pending, fmt.Sprintf("users file: the password of user %q is not in effect, %s password", name, cause))
	}
	pending = abbreviated(pending, "users file: %d more passwords are not in effect")
	previous := *r.pending.Swap(&pending)
	if len(previous) > 0 && len(pending) == 0 && c.declaration != nil {
		r.log.Infof("users file: the store matches %s again", r.file.path)
	}
	return true
}

// newOffer returns the offer of c, or nil if c is invalid or would change nothing.
func (r *Reconciler) newOffer(ctx context.Context, c *contents) (*offer, error) {
	if c.declaration == nil {
		return nil, nil
	}
	current, isNew := r.member.Access()
	enables := isNew && !current.Enabled
	hashes := make([]string, len(c.passwords))
	for i, p := range c.passwords {
		if p == nil {
			continue
		}
		name := c.declaration.present.Users[i].Name
		var isStored bool
		err := ctx.Err()
		if stored := current.User(name); stored != nil && err == nil {
			isStored, err = p.matches(r.file.checker, stored.Password)
		}
		switch {
		case err != nil:
		case !isStored:
			hashes[i], err = p.newHash(r.file.checker)
		case enables && name == access.RootName: // see confirmsRoot
			hashes[i] = current.User(name).Password
		}
		if err != nil {
			return nil, err
		}
	}
	if _, changes := c.declaration.apply(current, hashes); len(changes) == 0 && !enables {
		return nil, nil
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
	if isNew && !current.Enabled && d.confirmsRoot(hashes) {
		if next, err = auth.Enable(next); err != nil {
			return result, err
		}
		changes = slices.Insert(changes, 0, "enabled authentication")
	}
	if len(changes) == 0 {
		return result, nil
	}

	// The quota is not checked, because a full store must still be able to revoke access. access.MaxBytes bounds the excess.
	err = r.member.Replace(ctx, kernel.NewReplaceAccess(next))
	switch {
	case errors.Is(err, kernel.ErrLimit):
		return decision{}, fmt.Errorf("%w; remove unused users, roles or tokens", err)
	case err != nil: // the users or the leader have changed, and the next offer finds out whether the command was applied
		return undecided, nil
	}
	r.log.Infof("users file: %s", strings.Join(abbreviated(changes, "and %d more changes"), ", "))
	return result, nil
}

// confirmsRoot reports whether the hashes that a majority has accepted determine root's password. Otherwise, a restored cluster could
// be closed with a password that anyone may have set.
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
