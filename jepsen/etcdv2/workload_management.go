package etcdv2

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/access"
	kernelaccess "holdfast/kernel/access"
)

const (
	// Pipeline slots from which the uploader and the intruders derive their process numbers; see ProcessStride.
	uploaderSlot = 12
	intruderSlot = 13
	// When a member opens its port, it receives openingRounds rounds of intrudersPerMember concurrent requests.
	intrudersPerMember = 3
	openingRounds      = 6
	// intruderRestoreOneIn is the inverse probability that an intruder uploads a valid archive, if Env.Restores is set.
	intruderRestoreOneIn = 16
)

const (
	// dialPause is the delay between attempts to connect to a closed port. dialTimeout bounds each attempt, because a
	// powered-off machine does not refuse connections.
	dialPause   = 15 * time.Millisecond
	dialTimeout = 100 * time.Millisecond
	// intruderPause is the maximum pause between requests after the opening rounds. A shorter outage may go unnoticed.
	intruderPause = 600 * time.Millisecond
	// intruderTimeout is longer than a member waits for its leader to confirm permissions.
	intruderTimeout = 3 * time.Second
	// uploadDelay gives a member time to authorize an upload's headers before the permission is revoked.
	uploadDelay = 30 * time.Millisecond
)

const (
	statusRequest = "GET /api/v1/status"
	healthRequest = "GET /health"
)

var manageRequests = slices.Concat(access.PublicRequests, access.UserRequests, access.UserRequests, access.RootRequests)

// monitorRequests lists the requests that monitoring systems typically send.
var monitorRequests = []string{
	healthRequest, statusRequest + "?fresh=true", statusRequest, "GET /v1/agent/metrics", "GET /v2/stats/leader",
	"GET /v1/operator/autopilot/health",
}

// monitorOneIn is the inverse probability that a client sends a monitoring request before a step.
const monitorOneIn = 60

func (s *Session) monitor() {
	if s.env.Monitors && s.auxiliaryRand.IntN(monitorOneIn) == 0 {
		s.perform(jepsen.Operation{Op: jepsen.Manage, Key: monitorRequests[s.auxiliaryRand.IntN(len(monitorRequests))]})
	}
}

// intrusions lists the requests that intruders send in addition to manageRequests.
var intrusions = []jepsen.Operation{
	{Op: jepsen.StaleSave, Key: "/"},
	{Op: jepsen.StaleSave, Key: "/"},
	{Op: jepsen.StaleSave, Key: "/"},
	{Op: jepsen.StaleSave, Key: "/"},
	{Op: jepsen.Save, Key: "/"},
	{Op: jepsen.DeleteAccess, Key: "/enable"},
	putRole(access.RoleRequest{Role: jepsen.Visitor, Grant: access.Keys(visitKeys[:1], nil)}),
}

// intruderUsers lists the intruders' credentials, repeated by weight. tokenPrefix stands for any recent token.
var intruderUsers = []string{
	"", "", "", "", tokenPrefix, jepsen.WrongPasswordUser, jepsen.UnknownUser, jepsen.Worker, jepsen.Worker, jepsen.Worker,
	jepsen.Manager, jepsen.Manager + ":" + jepsen.OtherPassword, jepsen.Root,
}

// intruders are the clients that send management requests, mostly without permission, while admin changes users and
// roles.
type intruders struct {
	admin, uploader *Session
	token           Token // the next root token to be revoked

	revoked [3]atomic.Pointer[Client] // credentials that lost root access, the newest first
	archive atomic.Pointer[archived]

	cancel  context.CancelFunc
	running sync.WaitGroup
}

// startIntruders starts the intruders of every member. The caller must call stop.
func (s *Session) startIntruders() *intruders {
	ctx, cancel := context.WithCancel(s.ctx)
	in := &intruders{admin: s, uploader: s.visitor(ctx, uploaderSlot), cancel: cancel}
	in.uploader.client.KeepArchive = true
	for member, endpoint := range s.env.Endpoints {
		group := make([]*Session, intrudersPerMember)
		for i := range group {
			group[i] = s.visitor(ctx, intruderSlot+member*intrudersPerMember+i)
			group[i].client.Endpoint = endpoint
			group[i].client.Timeout = intruderTimeout
			group[i].client.KeepArchive = false
		}
		in.running.Go(func() { in.attackMember(group) })
	}
	return in
}

// stop waits for the requests in progress.
func (in *intruders) stop() {
	in.cancel()
	in.running.Wait()
}

// attackMember sends requests to one member: a burst as soon as its port opens, when its state is most likely to be stale,
// and occasional requests afterward. Every other round of the burst uses revoked credentials.
func (in *intruders) attackMember(group []*Session) {
	first := group[0]
	for rounds, pause := 0, time.Duration(0); first.sleep(pause); {
		switch {
		case !first.client.portIsOpen():
			rounds, pause = openingRounds, dialPause
		case rounds > 0:
			var wg sync.WaitGroup
			for _, v := range group {
				wg.Go(func() { in.intrude(v, rounds%2 == 0) })
			}
			wg.Wait()
			rounds--
		default:
			in.intrude(first, false)
			pause = time.Duration(first.rng.Int64N(int64(intruderPause)))
		}
	}
}

// portIsOpen reports whether the member accepts connections. The next operation uses the connection.
func (c *Client) portIsOpen() bool {
	_, err := c.reach(context.Background(), time.Now().Add(dialTimeout))
	return err == nil
}

// intrude sends a random management request, with revoked or random credentials.
func (in *intruders) intrude(v *Session, useRevoked bool) {
	c := v.client
	o := jepsen.Operation{Op: jepsen.Manage, Key: pick(v, manageRequests)}
	defer c.Close()
	if v.oneIn(4) {
		o = pick(v, intrusions)
	}
	v.manageAs(pick(v, intruderUsers))
	if revoked := in.revoked[v.rng.IntN(len(in.revoked))].Load(); revoked != nil && (useRevoked || v.oneIn(5)) {
		c.Manager = revoked.Manager
		c.Token = revoked.Token
	}
	if a := in.archive.Load(); a != nil && v.env.Restores && v.oneIn(intruderRestoreOneIn) {
		c.archive = *a
		o = jepsen.Operation{Op: jepsen.Restore, Key: "/"}
	}
	if c.Manager == jepsen.Root && o.Op.ChangesAccess() { // only admin changes users and roles as root
		o = jepsen.Operation{Op: jepsen.Manage, Key: statusRequest}
	}
	v.perform(o)
}

// reopen disables authentication briefly, so that some snapshots are taken without it, and re-enables it during an
// upload by a guest.
func (in *intruders) reopen() {
	s := in.admin
	if s.perform(jepsen.Operation{Op: jepsen.DeleteAccess, Key: "/enable"}).Outcome == jepsen.OK &&
		s.sleep(time.Duration(s.rng.Int64N(int64(2*s.env.Pause)+1))) {
		for _, path := range []string{"/roles/" + kernelaccess.GuestRole, "/users/" + jepsen.Root} {
			// Enabling authentication requires root and may create the guest role.
			if s.oneIn(4) {
				s.perform(jepsen.Operation{Op: jepsen.DeleteAccess, Key: path})
			}
		}
		in.uploadDuring(jepsen.Operation{Op: jepsen.PutAccess, Key: "/enable"}, "")
	}
}

// revoke revokes root access from the manager user or a token during a snapshot upload. It creates the next token in
// advance, so that snapshots contain that token.
func (in *intruders) revoke() {
	if s := in.admin; s.oneIn(3) {
		s.change(putUser(access.UserRequest{User: jepsen.Manager, Password: jepsen.Manager}))
		s.change(putUser(access.UserRequest{User: jepsen.Manager, Grant: []string{jepsen.Root}}))
		s.client.Manager = jepsen.Manager
		s.client.Token = s.createToken(access.TokenRequest{Role: jepsen.Root})
		if s.client.Token.Text != "" { // create tokens that derive from the manager's permissions
			s.client.Manager = s.client.Token.User()
			s.createToken(access.TokenRequest{Role: jepsen.Worker})
		}
		s.client.Manager = jepsen.Root
		s.client.Token = Token{}
		in.uploadDuring(pick(s, revocations(jepsen.Manager, jepsen.Root, jepsen.Manager)), jepsen.Manager)
		return
	}
	if in.token.Text == "" {
		in.token = in.admin.createToken(access.TokenRequest{Role: jepsen.Root})
	}
	if token := in.token; token.Text != "" {
		in.uploader.client.Token = token
		in.uploadDuring(jepsen.Operation{Op: jepsen.DeleteAccess, Key: "/tokens/" + token.ID}, token.User())
		in.token = in.admin.createToken(access.TokenRequest{Role: jepsen.Root})
	}
}

// uploadDuring revokes a user's permission while the last byte of the user's restore request is held back. The byte is
// sent after the revocation is acknowledged. With Env.Restores, the two may instead race, and the restore may succeed.
func (in *intruders) uploadDuring(withdrawal jepsen.Operation, user string) {
	v, c := in.uploader, in.uploader.client
	defer c.Close()
	withdraw := sync.OnceValue(func() bool {
		in.revoked[2].Store(in.revoked[1].Swap(in.revoked[0].Swap(&Client{Manager: user, Token: c.Token})))
		return in.admin.perform(withdrawal).Outcome == jepsen.OK
	})
	defer withdraw()
	v.move()
	c.Manager = user
	if v.perform(jepsen.Operation{Op: jepsen.Save, Key: "/"}).Outcome != jepsen.OK || v.SkipsNext() {
		return
	}
	saved := c.archive
	in.archive.Store(&saved)
	c.beforeLastByte = func() bool {
		v.sleep(uploadDelay)
		if !v.env.Restores || v.oneIn(2) {
			return withdraw()
		}
		go withdraw() // the deferred call waits for completion
		return v.sleep(time.Duration(v.rng.Int64N(int64(rivalDelay))))
	}
	v.send([]jepsen.Operation{{Op: jepsen.Restore, Key: "/", Delivery: jepsen.Delivery{Behavior: jepsen.DelaysLastByte}}})
}
