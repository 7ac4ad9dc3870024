package replica

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"holdfast/node/members"
	"holdfast/transport/peer"
)

// A member sometimes proxies requests to another member's client port. If the client authenticated with a certificate,
// the other member sees only the proxy's certificate. The request therefore carries a voucher: the proxy's member ID
// and a random token. The other member exchanges it for the user name over the peer port. Clients cannot create valid
// vouchers, and a voucher expires when its request completes.

// errNoVoucher means that a voucher could not be verified. The request is safe to retry.
var errNoVoucher = errors.New("cannot verify the origin of the request: the request was not processed; try again")

// Vouchers identifies the users of requests that one member proxies to another.
type Vouchers struct {
	ctx    context.Context // done when the replica stops
	cfg    *Config
	roster *members.Roster

	mu    sync.Mutex
	users map[string]string // user names, keyed by voucher
}

// Issue returns a voucher for a user's request. It is valid until done is called.
func (v *Vouchers) Issue(user string) (voucher string, done func()) {
	voucher = strconv.FormatUint(v.cfg.ID, 16) + "/" + rand.Text()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.users[voucher] = user
	return voucher, func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		delete(v.users, voucher)
	}
}

// Verify queries the member that issued a voucher, and returns the user name. Each call opens a connection, and any
// client can send a bogus voucher, so the caller must limit concurrent calls.
func (v *Vouchers) Verify(voucher string) (string, error) {
	text, _, _ := strings.Cut(voucher, "/")
	id, err := strconv.ParseUint(text, 16, 64)
	servers := v.roster.Servers()
	i := slices.IndexFunc(servers, func(s Server) bool { return s.ID == id })
	if err != nil || i < 0 || id == v.cfg.ID {
		return "", errNoVoucher
	}
	ctx, cancel := context.WithTimeout(v.ctx, v.roster.ElectionTimeout())
	defer cancel()
	user, err := voucherMethod.Call(ctx, v.cfg.peers(), servers[i].Addr, voucher)
	if err != nil {
		return "", fmt.Errorf("%w (%w)", errNoVoucher, err)
	}
	return string(user), nil
}

// The user name is sent as bytes, because a JSON string cannot hold invalid UTF-8.
var voucherMethod = peer.Method[string, []byte]{Service: members.Service, Name: "voucher"}

func (v *Vouchers) serveVoucher(_ context.Context, _ peer.Caller, voucher string) ([]byte, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if user, ok := v.users[voucher]; ok {
		return []byte(user), nil
	}
	return nil, errors.New("the request did not originate from this member")
}
