package replica

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/transport"
)

// healthRequest is the body of frameAskHealth.
type healthRequest struct {
	warningReport
	Fresh bool `json:"fresh,omitempty"` // see FreshHealth
}

// askHealth queries the leader at addr. It also returns whether the member answered, perhaps only that it does not know this question.
func askHealth(ctx context.Context, nw transport.Network, addr string, self transport.ClusterIdentity, q healthRequest) (h Health, answered bool, err error) {
	body, err := json.Marshal(q)
	if err != nil {
		return h, false, err
	}
	got, peer, err := requestOnNewConn(ctx, nw, addr, self, frameAskHealth, body)
	answered = peer.Cluster != 0
	if err != nil {
		return h, answered, err
	}
	if err := got.refusal(); err != nil {
		return h, answered, fmt.Errorf("query %s: %w", addr, err)
	}
	if err = json.Unmarshal(got.body, &h); err != nil || got.kind != frameHealth || h.State != "" && severity(h.State) < 0 {
		return Health{}, answered, fmt.Errorf("query %s: unexpected response type %d: %w", addr, got.kind, errFrame)
	}
	return h, answered, nil
}

// answerHealth answers frameAskHealth. What a leader knows needs no further question, so members never ask
// in a circle.
func (r *Replica) answerHealth(f frame) frame {
	if r.Status().LeaderID != r.cfg.ID {
		return frame{frameRefused, f.id, []byte(ErrNoLeader.Error())}
	}
	r.recordWarnings(f.body)
	var q healthRequest
	fresh := json.Unmarshal(f.body, &q) == nil && q.Fresh
	body, err := json.Marshal(r.healthAsLeader(fresh))
	if err != nil {
		return frame{frameRefused, f.id, []byte(err.Error())}
	}
	return frame{frameHealth, f.id, body}
}

// healthOfLeader returns what the leader knows about the members.
func (r *Replica) healthOfLeader(leader uint64, fresh bool) Health {
	h := Health{Members: r.members()}
	i := slices.IndexFunc(h.Members, func(m MemberHealth) bool { return m.ID == leader })
	if i < 0 {
		h.add(Degraded, "this member (%s) has not received the leader's address yet", r.cfg.Name)
		return h
	}
	timeout := r.cfg.ElectionTimeout
	if fresh {
		timeout *= 2 // the leader waits, too
	}
	ctx, cancel := r.contextUntilStop(timeout)
	defer cancel()
	q := healthRequest{warningReport{Member: r.cfg.ID, Warnings: r.ownWarnings()}, fresh}
	answer, answered, err := askHealth(ctx, r.cfg.Network, h.Members[i].Addr, r.cfg.Mux.Identity(), q)
	switch {
	case err == nil:
		return answer
	case answered: // it has just lost its leadership
		h.Members[i].Leader = true
		h.add(Healthy, "%s is the leader but did not report the health of the other members", h.Members[i].label())
	default:
		h.Members[i].State = MemberFailed
		h.add(Unhealthy, "the leader, %s, is not responding to this member (%s)", h.Members[i].label(), r.cfg.Name)
		h.addSettingsError(&h.Members[i], err)
	}
	r.addWarnings(&h)
	return h
}

// addSettingsError explains why a member that is running cannot be reached, such as an expired certificate.
func (h *Health) addSettingsError(m *MemberHealth, err error) {
	if transport.IsSettingsError(err) {
		h.add(Unhealthy, "%s is running but unreachable: %.500v", m.label(), err)
	}
}

// leaderlessHealth returns what is left to know without a leader: which members answer this one now.
func (r *Replica) leaderlessHealth() Health {
	h := Health{Members: r.members()}
	ctx, cancel := r.electionContext()
	defer cancel()
	var wg sync.WaitGroup
	failures := make([]error, len(h.Members))
	for i := range h.Members {
		if m := &h.Members[i]; m.ID != r.cfg.ID {
			wg.Go(func() {
				c, _, err := transport.DialProto(ctx, r.cfg.Network, m.Addr, transport.ProtoMember, r.cfg.Mux.Identity())
				if err != nil {
					m.State, failures[i] = MemberFailed, err
					return
				}
				_ = c.Close()
			})
		}
	}
	wg.Wait()
	var silent []string
	for i := range h.Members {
		if m := &h.Members[i]; m.Voter && m.State == MemberFailed {
			silent = append(silent, m.label())
		}
	}
	cause := fmt.Sprintf("no leader for %s", span(time.Since(latest(r.leaderInfo.lastChange(), r.started))))
	if voters := h.Voters(); len(silent) > 0 {
		cause += fmt.Sprintf(": a quorum requires %d of %d voters; no response from %s", voters/2+1, voters, strings.Join(silent, " and "))
	}
	h.add(Unhealthy, "%s", cause)
	for i, err := range failures {
		h.addSettingsError(&h.Members[i], err)
	}
	r.addWarnings(&h)
	return h
}
