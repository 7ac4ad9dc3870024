package jepsen

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/jepsen/internal/access"

	"holdfast/kernel"
)

const (
	// uploaderPlace and the places from intruderPlace on give the clients in this file their process numbers, see Places.
	uploaderPlace = 12
	intruderPlace = 13
	// After a member has opened its port, it gets openingRounds rounds of intrudersPerMember concurrent requests.
	intrudersPerMember = 3
	openingRounds      = 4
	// intruderRestoreOneIn is the chance that an intruder uploads a valid archive, with Env.Restores.
	intruderRestoreOneIn = 16
)

const (
	// dialPause is the time between attempts to connect to a closed port. dialTimeout bounds each: a machine without
	// power does not refuse connections.
	dialPause   = 15 * time.Millisecond
	dialTimeout = 100 * time.Millisecond
	// intruderPause is the longest pause between requests to a member that has been up for a while.
	intruderPause = 600 * time.Millisecond
	// intruderTimeout is longer than a member waits for its leader to confirm permissions.
	intruderTimeout = 3 * time.Second
	// uploadDelay is how long a member has to authorize the headers of an upload before the permission is withdrawn.
	uploadDelay = 30 * time.Millisecond
)

const (
	statusRequest = "GET /api/v1/status"
	healthRequest = "GET /health"
)

var manageRequests = slices.Concat(access.PublicRequests, access.UserRequests, access.UserRequests, access.RootRequests)

// monitorRequests are the requests of monitoring systems.
var monitorRequests = []string{
	healthRequest, statusRequest + "?fresh=true", statusRequest, "GET /v1/agent/metrics", "GET /v2/stats/leader", "GET /v1/operator/autopilot/health",
}

// monitorOneIn is the chance that a client sends one of them before a step.
const monitorOneIn = 60

func (s *session) monitor() {
	if s.env.Monitors && s.looks.IntN(monitorOneIn) == 0 {
		s.perform(Operation{Op: Manage, Key: monitorRequests[s.looks.IntN(len(monitorRequests))]})
	}
}

// intrusions are the requests of intruders besides manageRequests.
var intrusions = []Operation{
	{Op: StaleSave, Key: "/"}, {Op: StaleSave, Key: "/"}, {Op: StaleSave, Key: "/"}, {Op: StaleSave, Key: "/"}, {Op: Save, Key: "/"},
	{Op: DeleteAccess, Key: "/enable"}, putRole(access.RoleRequest{Role: visitor, Grant: access.Keys(visitKeys[:1], nil)}),
}

// intruderUsers lists the credentials of intruders, each as often as it is used. revokedToken stands for the token with the
// root role that was revoked last, and tokenPrefix for any recent token.
var intruderUsers = []string{
	"", "", "", "", revokedToken, revokedToken, revokedToken, tokenPrefix, impostor, absent, worker, worker, worker, manager, manager + ":" + otherPassword, Root,
}

const revokedToken = "revoked token"

// intruders are the clients that send management requests, mostly without permission, while admin changes users and roles.
type intruders struct {
	admin, uploader *session
	token           Token // has the role root, and is the next to be revoked

	revoked atomic.Pointer[Token]
	archive atomic.Pointer[archived]

	sessions []*session
	cancel   context.CancelFunc
	running  sync.WaitGroup
}

// startIntruders starts the intruders of every member. The caller must call stop.
func (s *session) startIntruders() *intruders {
	ctx, cancel := context.WithCancel(s.ctx)
	in := &intruders{admin: s, uploader: s.visitor(ctx, uploaderPlace), cancel: cancel}
	in.uploader.client.KeepArchive = true
	in.revoked.Store(&Token{ID: absent, Text: absent})
	for _, endpoint := range s.env.Endpoints {
		first := len(in.sessions)
		for i := range intrudersPerMember {
			v := s.visitor(ctx, intruderPlace+first+i)
			v.client.Endpoint, v.client.Timeout, v.client.KeepArchive = endpoint, intruderTimeout, false
			in.sessions = append(in.sessions, v)
		}
		group := in.sessions[first:]
		in.running.Go(func() { in.besiege(group) })
	}
	return in
}

// stop waits for the requests in progress, and returns the error of the recorder.
func (in *intruders) stop() error {
	in.cancel()
	in.running.Wait()
	for _, v := range in.sessions {
		if v.err != nil {
			return v.err
		}
	}
	return in.uploader.err
}

// besiege sends requests to one member: many as soon as its port opens, which is when it knows least, and few afterwards.
func (in *intruders) besiege(group []*session) {
	first := group[0]
	for rounds, pause := 0, time.Duration(0); first.sleep(pause); {
		switch {
		case !first.client.portIsOpen():
			rounds, pause = openingRounds, dialPause
		case rounds > 0:
			var wg sync.WaitGroup
			for _, v := range group {
				wg.Go(func() { in.intrude(v) })
			}
			wg.Wait()
			rounds--
		default:
			in.intrude(first)
			pause = time.Duration(first.rng.Int64N(int64(intruderPause)))
		}
	}
}

// portIsOpen reports whether the member accepts connections. The next operation uses the connection.
func (c *Client) portIsOpen() bool {
	_, err := c.reach(context.Background(), time.Now().Add(dialTimeout))
	return err == nil
}

// intrude sends one request.
func (in *intruders) intrude(v *session) {
	c, o := v.client, Operation{Op: Manage, Key: pick(v, manageRequests)}
	defer c.Close()
	if v.oneIn(4) {
		o = pick(v, intrusions)
	}
	if v.manageAs(pick(v, intruderUsers)); c.Manager == revokedToken {
		c.Token = *in.revoked.Load()
		c.Manager = c.Token.User()
	}
	if a := in.archive.Load(); a != nil && v.env.Restores && v.oneIn(intruderRestoreOneIn) {
		c.archive, o = *a, Operation{Op: Restore, Key: "/"}
	}
	if c.Manager == Root && changesAccess(o.Op) { // these are the job of admin
		o = Operation{Op: Manage, Key: statusRequest}
	}
	v.perform(o)
}

// reopen disables authentication for some steps, so that snapshots are taken meanwhile. It enables it again during an upload
// by a guest.
func (in *intruders) reopen() {
	s := in.admin
	if s.perform(Operation{Op: DeleteAccess, Key: "/enable"}).Outcome == OK && s.sleep(time.Duration(s.rng.Int64N(int64(2*s.env.Pause)+1))) {
		for _, path := range []string{"/roles/" + kernel.GuestRole, "/users/" + Root} { // enabling depends on both
			if s.oneIn(4) {
				s.perform(Operation{Op: DeleteAccess, Key: path})
			}
		}
		in.uploadDuring(Operation{Op: PutAccess, Key: "/enable"}, "")
	}
}

// revoke withdraws the root role from the manager or from a token during an upload. It creates the next token now, so that
// snapshots contain it.
func (in *intruders) revoke() {
	if s := in.admin; s.oneIn(3) {
		s.change(putUser(access.UserRequest{User: manager, Password: manager}))
		s.change(putUser(access.UserRequest{User: manager, Grant: []string{Root}}))
		s.client.Manager = manager
		if s.client.Token = s.createToken(access.TokenRequest{Role: Root}); s.client.Token.Text != "" { // these depend on the manager
			s.client.Manager = s.client.Token.User()
			s.createToken(access.TokenRequest{Role: worker})
		}
		s.client.Manager, s.client.Token = Root, Token{}
		in.uploadDuring(pick(s, withdrawals(manager, Root, manager)), manager)
		return
	}
	if in.token.Text == "" {
		in.token = in.admin.createToken(access.TokenRequest{Role: Root})
	}
	if token := in.token; token.Text != "" {
		in.uploader.client.Token = token
		in.revoked.Store(&token)
		in.uploadDuring(Operation{Op: DeleteAccess, Key: "/tokens/" + token.ID}, token.User())
		in.token = in.admin.createToken(access.TokenRequest{Role: Root})
	}
}

// uploadDuring withdraws the permission of a user while the user's restore lacks its last byte. That byte follows the
// confirmation. With Env.Restores it may also race with the withdrawal, and then the restore may succeed.
func (in *intruders) uploadDuring(withdrawal Operation, user string) {
	v, c := in.uploader, in.uploader.client
	defer c.Close()
	withdraw := sync.OnceValue(func() bool { return in.admin.perform(withdrawal).Outcome == OK })
	defer withdraw()
	v.move()
	c.Manager = user
	if v.perform(Operation{Op: Save, Key: "/"}).Outcome != OK || v.skipsNext() {
		return
	}
	saved := c.archive
	in.archive.Store(&saved)
	c.beforeLastByte = func() bool {
		if v.sleep(uploadDelay); !v.env.Restores || v.oneIn(2) {
			return withdraw()
		}
		go withdraw() // the deferred call waits for it
		return v.sleep(time.Duration(v.rng.Int64N(int64(rivalDelay))))
	}
	v.send([]Operation{{Op: Restore, Key: "/", Conduct: HoldsLastByte}})
}
