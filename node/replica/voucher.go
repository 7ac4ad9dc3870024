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

// A member sometimes lets another one answer its clients, at the port for clients. If a client has proved with a
// certificate who it is, the other member sees a certificate of this member instead. So such a request has a voucher: the
// id of this member and a random text. The other member asks this one, at the port for members, whose request it is. No
// client can make a voucher, and it is worth nothing after the request.

// errNoVoucher refuses a voucher. Its request may be sent again.
var errNoVoucher = errors.New("cannot verify the origin of the request: the request was not processed; try again")

// Vouchers identifies the users of requests that one member proxies to another.
type Vouchers struct {
	ctx    context.Context //nolint:containedctx // done when the replica stops
	cfg    *Config
	roster *members.Roster

	mu    sync.Mutex
	users map[string]string // by voucher
}

// Issue returns a voucher for a request of a user, which is good until done is called.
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

// Verify asks the member that has made a voucher for its user. Each call opens a connection, and any client
// can forge a voucher, so the caller must limit concurrent calls.
func (v *Vouchers) Verify(voucher string) (string, error) {
	text, _, _ := strings.Cut(voucher, "/")
	id, err := strconv.ParseUint(text, 16, 64)
	servers := v.roster.Servers()
	i := slices.IndexFunc(servers, func(s Server) bool { return s.ID == id })
	if err != nil || i < 0 || id == v.cfg.ID {
		return "", errNoVoucher
	}
	ctx, cancel := context.WithTimeout(v.ctx, v.cfg.ElectionTimeout)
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
