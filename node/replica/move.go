package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/transport"
)

// ErrStillThere says that a member answers at the address that another copy of it says it has left.
var ErrStillThere = errors.New("a member with this ID is still running at the old address; if this data directory is a copy of that member's directory, stop this process")

// AnnounceMove tells the leader that this member has new peer URLs. The leader cannot reach it at its old address, so
// this member does not know the leader, and sends the request to all others. The error is the leader's, if it responds.
func (r *Replica) AnnounceMove(ctx context.Context, peerURLs []string) error {
	move := &kernel.UpdateMember{ID: r.cfg.ID, PeerURLs: peerURLs}
	if r.batcher.isLeading() {
		return moveOutcome(r.Propose(Internal(ctx), move))
	}
	command, err := kernel.AppendCommand(nil, move)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	addrs := r.otherAddresses()
	results := make(chan error, len(addrs))
	for _, addr := range addrs {
		wg.Go(func() {
			got, _, err := requestOnNewConn(ctx, r.cfg.Network, addr, r.cfg.Mux.Identity(), frameMove, command)
			switch {
			case err != nil:
				err = fmt.Errorf("%w (%w)", ErrNoLeader, err)
			case got.kind == frameBusy: // its cause is ErrStillThere or another refusal, not many requests
				err = fmt.Errorf("%.200s", got.body)
			default:
				if err = got.refusal(); err == nil {
					err = moveOutcome(decodeResult(got.body))
				}
			}
			results <- err
		})
	}
	err = ErrNoLeader
	for range addrs {
		if result := <-results; result == nil {
			return nil
		} else if errors.Is(err, ErrNoLeader) {
			err = result
		}
	}
	return err
}

// reclaimAddress tells the cluster where this member is, if that has it elsewhere. No leader can reach it
// then. This happens when a copy of its directory was started while the member was cut off. The leader
// refuses as long as the copy answers.
func (r *Replica) reclaimAddress() {
	for _, addr := range r.otherAddresses() {
		ctx, cancel := r.electionContext()
		defer cancel()
		info, err := AskClusterInfo(ctx, r.cfg.Network, addr)
		if err != nil || info.Freshness != UpToDate || info.Lineage != r.cfg.Mux.Identity().Lineage {
			continue
		}
		i := slices.IndexFunc(info.Members, func(m kernel.Member) bool { return m.ID == r.cfg.ID })
		if i < 0 || len(info.Members[i].PeerURLs) == 0 || slices.Contains(peerAddrs(&info.Members[i]), raft.ServerAddress(r.cfg.Addr)) {
			return
		}
		known, err := url.Parse(info.Members[i].PeerURLs[0])
		if err != nil {
			return
		}
		own := *known
		own.Host = r.cfg.Addr
		if ReachedOnlyHere(own.String(), known.String()) {
			return
		}
		if err := r.AnnounceMove(ctx, []string{own.String()}); err != nil {
			r.cfg.Log.Fault(fmt.Sprintf("peer URL: this member is registered at %v instead of %v", known, &own), err)
			return
		}
		r.logf("peer URL: this member's registered URL %v is unreachable; changed it to %v", known, &own)
		return
	}
}

// ReachedOnlyHere reports whether other hosts cannot reach a peer URL although they can reach the known one.
// Probably a flag was forgotten then.
func ReachedOnlyHere(peerURL, known string) bool { return isLoopback(peerURL) && !isLoopback(known) }

func isLoopback(peerURL string) bool {
	u, err := url.Parse(peerURL)
	if err != nil {
		return false
	}
	ip := net.ParseIP(u.Hostname())
	return u.Hostname() == "localhost" || ip != nil && ip.IsLoopback()
}

func moveOutcome(result ProposeResult, err error) error {
	if err == nil && result.Err != nil {
		err = result.Err
	}
	return err
}

// checkMove returns the command to propose for a member that announces a move.
// Only a member of this cluster's lineage may move. If the member still responds
// to this leader at its old address, one of the two is a copy of the other's directory, and both could vote in one term.
func (r *Replica) checkMove(from net.Conn, command []byte) ([]byte, error) {
	if r.cfg.Mux.Peer(from).Lineage != r.cfg.Mux.Identity().Lineage {
		return nil, transport.ErrForeign
	}
	decoded, err := kernel.DecodeCommand(command)
	c, ok := decoded.(*kernel.UpdateMember)
	if !ok {
		return nil, fmt.Errorf("%w (%w)", ErrUnreadable, errors.Join(err, errFrame))
	}
	id, addrs := serverID(c.ID), peerAddrs(new(c.Target()))
	if len(addrs) > 0 {
		r.noteAnnounced(c.ID, addrs[0])
	}
	at := r.locate(id, r.transport.Progress(id).Addr)
	if r.batcher.isLeading() && r.answers(id) && !slices.Contains(addrs, at) {
		return nil, ErrStillThere
	}
	return r.encodeAs(Internal(context.Background()), c)
}
