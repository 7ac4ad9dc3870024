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
)

// A member sometimes lets another one answer its clients, at the port for clients. If a client has proved with a
// certificate who it is, the other member sees a certificate of this member instead. So such a request has a voucher: the
// id of this member and a random text. The other member asks this one, at the port for members, whose request it is. No
// client can make a voucher, and it is worth nothing after the request.

// errNoVoucher refuses a voucher. Its request may be sent again.
var errNoVoucher = errors.New("cannot verify the origin of the request: the request was not processed; try again")

// vouchers are those of the requests that other members answer now.
type vouchers struct {
	mu    sync.Mutex
	users map[string]string // by voucher
}

func newVouchers() vouchers {
	return vouchers{users: map[string]string{}}
}

// Vouch returns a voucher for a request of a user, which is good until done is called.
func (r *Replica) Vouch(user string) (voucher string, done func()) {
	v := &r.vouchers
	voucher = strconv.FormatUint(r.cfg.ID, 16) + "/" + rand.Text()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.users[voucher] = user
	return voucher, func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		delete(v.users, voucher)
	}
}

// VouchedUser asks the member that has made a voucher for its user. Each call opens a connection, and any client
// can forge a voucher, so the caller must limit concurrent calls.
func (r *Replica) VouchedUser(voucher string) (string, error) {
	text, _, _ := strings.Cut(voucher, "/")
	id, err := strconv.ParseUint(text, 16, 64)
	servers := r.Servers()
	i := slices.IndexFunc(servers, func(s Server) bool { return s.ID == id })
	if err != nil || i < 0 || id == r.cfg.ID {
		return "", errNoVoucher
	}
	ctx, cancel := r.electionContext()
	defer cancel()
	user, err := r.askVoucher(ctx, servers[i].Addr, voucher)
	if err != nil {
		return "", fmt.Errorf("%w (%w)", errNoVoucher, err)
	}
	return user, nil
}

func (r *Replica) askVoucher(ctx context.Context, addr, voucher string) (string, error) {
	got, _, err := requestOnNewConn(ctx, r.cfg.Network, addr, r.cfg.Mux.Identity(), frameAskVoucher, []byte(voucher))
	if err == nil {
		err = got.refusal()
	}
	if err == nil && got.kind != frameVouched {
		err = errFrame
	}
	return string(got.body), err
}

// answerVoucher answers frameAskVoucher.
func (r *Replica) answerVoucher(f frame) frame {
	v := &r.vouchers
	v.mu.Lock()
	defer v.mu.Unlock()
	if user, ok := v.users[string(f.body)]; ok {
		return frame{frameVouched, f.id, []byte(user)}
	}
	return frame{frameRefused, f.id, []byte("the request did not originate from this member")}
}
