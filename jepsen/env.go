package jepsen

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"holdfast/kernel"
)

// Defaults for an Env.
const (
	// DefaultTimeout bounds one operation of a workload.
	DefaultTimeout = time.Second
	// DefaultWatchTimeout bounds a long poll and a stream.
	DefaultWatchTimeout = 3 * time.Second
	// DefaultRecoveryLimit suits a cluster whose members have all reported that they are ready.
	DefaultRecoveryLimit = 6 * time.Second
)

// Env configures the clients of a workload. Endpoints, Now, Recorder and Clients are required.
type Env struct {
	// Clients is the number of concurrent clients. Their process numbers start at Process and must be unique within the
	// history.
	Clients, Process int
	// Keys is the number of shared keys, or 0 for the workload's default. Fewer keys cause more contention.
	Keys int
	// Operations is the number of steps per client, or 0 to run until the context is done. A step is one operation or a
	// few related operations.
	Operations int
	// Endpoints lists the member URLs. Clients rarely switch endpoints, so some keep using a deposed leader.
	Endpoints []string
	// Dial and Now are passed to each client.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	Now  func() int64
	// Ring is the number of events that members retain, or 0 for the kernel's default. Some watches start near this
	// boundary.
	Ring int
	// Seed, together with the process number, determines a client's random choices.
	Seed uint64
	// Swarm lets Seed omit some kinds of operations from a v2 workload and heavily favor another kind.
	Swarm bool
	// Bulk, if nonzero, pads half of the values by up to this many bytes, so that log records span disk sectors.
	Bulk int
	// Longest makes clients occasionally write values that are at the store's size limit or one byte over it.
	Longest bool
	// Restores makes clients occasionally restore the last snapshot that they saved.
	Restores bool
	// RestoreBoost multiplies the rate of restores. Zero means 1.
	RestoreBoost int
	// Backups, if set, makes clients occasionally back up and restore tables. It specifies a directory on each member,
	// such as file:///backup.
	Backups string
	// Users makes clients authenticate. The "access" workload creates the users and implies this option.
	Users bool
	// Monitors makes clients occasionally query the health, status and metrics endpoints.
	Monitors bool
	// RecordCluster makes clients set Operation.Cluster.
	RecordCluster bool
	// Pause is the maximum delay before each step. Delays are uniformly distributed.
	Pause time.Duration
	// Round, if nonzero, aligns the clients' steps to multiples of this duration on the Now clock, like cron jobs.
	Round time.Duration
	// Aim, if set, delivers endpoints that a fault has just affected. A pausing client that receives one switches to it, and
	// takes its next few steps in quick succession.
	Aim <-chan string
	// Timeout bounds an operation, and WatchTimeout a long poll or stream. They default to DefaultTimeout and
	// DefaultWatchTimeout.
	Timeout, WatchTimeout time.Duration
	// Unread, if set, makes some clients occasionally misbehave (see Behavior) or pipeline requests, and takes over
	// the connections that they never read. It also makes some clients use long timeouts and stay with one member.
	Unread *UnreadConns
	// RecoveryLimit is how long the clients that follow the last fault wait for a member. It defaults to
	// DefaultRecoveryLimit.
	RecoveryLimit time.Duration
	// Skip, if set, reports whether to skip the n-th operation of a process, counting from 0. A skipped operation fails
	// without being sent or recorded. Skip must eventually return false.
	Skip func(process, n int) bool
	// Recorder records each operation when it completes.
	Recorder *Recorder
}

// Complete validates env and fills in the defaults.
func (env *Env) Complete() error {
	switch {
	case len(env.Endpoints) == 0:
		return errors.New("no endpoints; specify at least one")
	case env.Clients < 1 || env.Process < 0 || env.Keys < 0 || env.Operations < 0 || env.Pause < 0 || env.Ring < 0:
		return fmt.Errorf("invalid configuration: %d clients from process %d, %d keys, %d operations, pause %v; expected at least one client and no negative values",
			env.Clients, env.Process, env.Keys, env.Operations, env.Pause)
	case env.Now == nil || env.Recorder == nil:
		return errors.New("missing clock or recorder; set Now and Recorder")
	}
	env.Ring = cmp.Or(env.Ring, kernel.DefaultHistoryEvents)
	env.Timeout = cmp.Or(env.Timeout, DefaultTimeout)
	env.WatchTimeout = cmp.Or(env.WatchTimeout, DefaultWatchTimeout)
	env.RecoveryLimit = cmp.Or(env.RecoveryLimit, DefaultRecoveryLimit)
	return nil
}

// PauseFor returns the Env.Pause at which the clients together perform about perSecond steps per second, assuming fast
// responses.
func PauseFor(clients int, perSecond float64) time.Duration {
	return time.Duration(2 * float64(clients) / perSecond * float64(time.Second))
}
