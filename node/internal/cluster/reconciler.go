package cluster

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"
	"time"

	"holdfast/internal/invariant"
	"holdfast/internal/render"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/internal/replica"
)

const (
	// idleInterval and memberInterval are the periods of the reconciler on an idle server and on a member. It also runs
	// whenever the node list changes.
	idleInterval   = 100 * time.Millisecond
	memberInterval = 500 * time.Millisecond
	// aloneTicks is the number of idleIntervals after which a server logs that it has no peers.
	aloneTicks = 5
	// idleSurveyTicks and clientSurveyTicks are the number of idleIntervals between surveys (status queries to other
	// nodes) while the node list is unchanged.
	idleSurveyTicks   = 5
	clientSurveyTicks = 10
	// quietRejections is the number of identical rejections after which an idle server logs the reason. Early
	// rejections are often transient.
	quietRejections = 3
)

// reconciler runs a node's periodic tasks: a member removes dead servers, an idle server searches for its cluster, and
// a client agent refreshes its server list. It is used by one goroutine.
type reconciler struct {
	mgr *Manager

	// Used while the node is not a member.
	ticks       int    // number of idleIntervals so far
	lastSurvey  int    // tick of the last survey
	nextSurvey  int    // tick at which the next survey is due
	rejection   string // last reason why this idle server was not admitted
	rejections  int    // consecutive rejections for that reason
	loggedAlone bool   // the "no known peers" message has been logged
	// credentialErr is the last rejection of Config.JoinCredential, and credentialErrAt is its time.
	credentialErr   error
	credentialErrAt time.Time

	// Used once the node is a member.
	leader            uint64               // last logged leader
	term              uint64               // term to which the following fields apply, or 0
	unresponsiveSince map[uint64]time.Time // when this leader first saw each member unresponsive
	removalErrors     map[uint64]string    // last logged reason why a removal failed
}

// run runs the tasks until ctx is canceled.
func (r *reconciler) run(ctx context.Context) {
	ticker := time.NewTicker(idleInterval)
	defer ticker.Stop()
	isMember := false
	for ctx.Err() == nil {
		select {
		case <-r.mgr.changed:
			r.nextSurvey = min(r.nextSurvey, r.lastSurvey+1) // a flood of gossip causes at most one survey per tick
		case <-ticker.C:
			r.ticks++
		case <-ctx.Done():
			return
		}
		if m := r.mgr.Member(); m != nil {
			if !isMember {
				isMember = true
				ticker.Reset(memberInterval)
			}
			r.logLeader(m)
			m.saveRole()
			r.removeDeadServers(ctx, m)
		} else if r.ticks >= r.nextSurvey && r.mgr.gossip != nil {
			r.survey(ctx)
		}
		r.mgr.publish()
		invariant.Check(r.mgr.verify)
	}
}

// survey queries the other nodes on behalf of an idle server or a client agent, and schedules the next survey.
func (r *reconciler) survey(ctx context.Context) {
	var retrySoon bool
	if r.mgr.cfg.Mode == Server {
		r.nextSurvey = r.ticks + idleSurveyTicks
		retrySoon = r.findCluster(ctx)
	} else {
		r.nextSurvey = r.ticks + clientSurveyTicks
		// Members that respond but have no client URLs are still creating the cluster.
		responded := r.mgr.tracker.refreshServers(ctx, nil)
		retrySoon = responded && len(r.mgr.ServerURLs()) == 0
	}
	r.lastSurvey = r.ticks
	if retrySoon {
		r.nextSurvey = r.ticks + 1
	}
}

// findCluster makes one periodic attempt to join a cluster. It reports whether to retry soon.
func (r *reconciler) findCluster(ctx context.Context) (retrySoon bool) {
	mgr := r.mgr
	r.logIfAlone()
	mgr.mu.Lock()
	through, credential := mgr.entry.Through, mgr.entry.Credential
	mgr.mu.Unlock()
	var err error
	if through != "" {
		err = mgr.requestAdmission(ctx, through, credential)
	} else {
		err = r.requestThroughJoinList(ctx)
	}
	if err == nil || ctx.Err() != nil || errors.Is(err, errNoMember) {
		return false
	}

	if err.Error() != r.rejection {
		r.rejection = err.Error()
		r.rejections = 0
	}
	r.rejections++
	if r.rejections == quietRejections {
		mgr.warnf("this server is not a member yet: %v", err)
	}
	return r.rejections < quietRejections && !errors.Is(err, ErrNoConsent)
}

// requestThroughJoinList requests admission with Config.JoinCredential. Each check of a wrong password occupies the queue that
// logins use, so a rejected credential is presented only once per reconnectInterval. The requests in between succeed as soon as
// "member add" has authorized this server.
func (r *reconciler) requestThroughJoinList(ctx context.Context) error {
	if r.credentialErr != nil && time.Since(r.credentialErrAt) < reconnectInterval {
		err := r.mgr.requestAdmission(ctx, "" /* addr */, Credential{})
		if errors.Is(err, ErrNoConsent) {
			return r.credentialErr
		}
		return err
	}
	err := r.mgr.requestAdmission(ctx, "" /* addr */, r.mgr.cfg.joinCredential())
	if errors.Is(err, errCredentialRejected) {
		r.credentialErr = err
		r.credentialErrAt = time.Now()
	}
	return err
}

// joinCredential returns Config.JoinCredential, or else root's current password in the users file.
func (c *Config) joinCredential() Credential {
	if c.JoinCredential.Authorization != "" || c.Users == nil {
		return c.JoinCredential
	}
	password, _ := c.Users.RootPassword() // the node reports the error as a warning
	if password == "" {
		return Credential{}
	}
	return RootCredential(password)
}

// RootCredential returns the credential of a server that was not explicitly configured to send root's password. It is therefore never
// sent in plaintext.
func RootCredential(password string) Credential {
	return Credential{Authorization: "Basic " + base64.StdEncoding.EncodeToString([]byte(access.RootName+":"+password)), NeedsTLS: true}
}

// logIfAlone logs, once, that this idle server has not found any other node.
func (r *reconciler) logIfAlone() {
	if r.loggedAlone || r.ticks < aloneTicks {
		return
	}
	mgr := r.mgr
	alone := len(mgr.gossip.Nodes()) == 1 && mgr.tracker.view.Load().cluster == 0
	if !alone {
		return
	}
	r.loggedAlone = true
	if mgr.JoinsAtStart() {
		mgr.logf("no known peers yet: still trying to reach %s", strings.Join(mgr.cfg.joinList(), ", "))
		return
	}
	mgr.logf("no known peers: waiting to join a cluster; run %s with a member's peer address, or %s with a member's client URL",
		mgr.cfg.joinCommand("ADDRESS"), render.InlineCommand("holdfast join --endpoints URL %s", mgr.cfg.peerAddr()))
}

// logLeader logs leader changes.
func (r *reconciler) logLeader(m *Member) {
	leader := m.replica.Status().LeaderID
	if leader == r.leader {
		return
	}
	r.leader = leader
	switch leader {
	case 0:
		r.mgr.logf("the cluster has no leader")
	case m.id:
		r.mgr.logf("cluster leadership acquired")
	default:
		r.mgr.logf("new leader elected: %s", m.nameOf(leader))
	}
}

// removeDeadServers removes the members that have not responded for [Member.removalDelay], except members that have
// never started and those added as learners. Removing a learner would not help the quorum, and it could rejoin as a
// voter. It does nothing on a follower. The replica rejects any removal that would lose quorum.
func (r *reconciler) removeDeadServers(ctx context.Context, m *Member) {
	status := m.replica.Status()
	limit := m.removalDelay()
	if limit <= 0 || status.LeaderID != m.id {
		r.term = 0
		return
	}

	// Another leader may have heard from the members since the last call.
	if status.Term != r.term {
		r.term = status.Term
		r.unresponsiveSince = map[uint64]time.Time{}
		r.removalErrors = map[uint64]string{}
	}
	table, _, _ := m.replica.Cluster()
	for _, server := range table {
		exempt := server.ID == m.id || server.Learner || len(server.ClientURLs) == 0
		if exempt || m.replica.Roster().Responsive(server.ID) {
			delete(r.unresponsiveSince, server.ID)
			delete(r.removalErrors, server.ID)
			continue
		}
		since, known := r.unresponsiveSince[server.ID]
		if !known {
			r.unresponsiveSince[server.ID] = time.Now()
			continue
		}
		if time.Since(since) < limit {
			continue
		}
		r.removeDeadServer(ctx, m, &server, limit)
	}
}

// removeDeadServer removes a member that has been unreachable for limit. If that fails, it logs the reason, unless the
// previous attempt failed for the same reason.
func (r *reconciler) removeDeadServer(ctx context.Context, m *Member, dead *kernel.Member, limit time.Duration) {
	if err := m.changeMembers(ctx, replica.Internal(), &kernel.RemoveMember{ID: dead.ID}); err != nil {
		reason := reasonOf(err).Error()
		if ctx.Err() == nil && r.removalErrors[dead.ID] != reason {
			r.removalErrors[dead.ID] = reason
			r.mgr.warnf("%s is unreachable but cannot be removed: %s", m.nameOf(dead.ID), reason)
		}
		return
	}
	delete(r.unresponsiveSince, dead.ID)
	r.mgr.warnf("removed %s (member %016x), which was unreachable for %v", dead.Name, dead.ID, limit)
}
