package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/job"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"

	"github.com/urfave/cli/v3"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// defaultLockTTL is the default TTL of a lock in seconds. It lets the holder survive a leader election.
const defaultLockTTL = 15

// Lock timing, in tenths of the TTL. The command is killed at 90% of the TTL after the last acknowledged keepalive was
// sent, which leaves a margin before the lease expires.
const (
	renewTenths  = 2 // the interval between keepalives
	giveUpTenths = 7 // the time without a confirmed keepalive after which the lock counts as lost
	graceTenths  = 2 // the time between SIGTERM and SIGKILL
)

// lockRetryPause is the delay after a failed request.
const lockRetryPause = 100 * time.Millisecond

// exitSignaled is added to a signal's number to form the exit code, as in a shell.
const exitSignaled = 128

var errLockLost = errors.New("the lock was lost")

func lockCommand() *cli.Command {
	flagsEndAtName := 1
	return &cli.Command{
		Name: "lock", Category: cmdline.CategoryWatch,
		Usage:     "run a command while holding a lock, or show who holds locks",
		ArgsUsage: "[NAME [--] [COMMAND...]]",
		Description: "The lock uses the v3 keys NAME/*, and is compatible with \"etcdctl lock\" and etcd's client\n" +
			"libraries. The command receives a fencing token, which is higher for each new holder, in\n" +
			"HOLDFAST_FENCING_TOKEN and ETCD_LOCK_REV, and the lock's key in ETCD_LOCK_KEY. Without\n" +
			"COMMAND, the lock's key is printed, and the lock is held until the process is interrupted.\n\n" +
			"If the key is deleted, or no keepalive is confirmed for 70% of the TTL, the command receives\n" +
			"SIGTERM, followed by SIGKILL after 20% of the TTL, and the exit code is 4. Otherwise the\n" +
			"exit code is that of the command. If holdfast is killed, so is the command. Stopping the command\n" +
			"also stops the processes that it has started (outside Linux, only its process group).\n\n" +
			"--status also shows the locks and elections of etcd's clients, and leased keys such as\n" +
			"Patroni's leader key. If the lock NAME is not held, the exit code is 3.",
		StopOnNthArg: &flagsEndAtName,
		Flags: []cli.Flag{
			&cmdline.NumberFlag{
				Name:   "ttl",
				Value:  defaultLockTTL,
				Config: cmdline.CountOf(time.Second),
				Local:  true,
				Usage:  "`SECONDS` after which the lock of a failed holder is released",
			},
			&cli.BoolFlag{Name: "no-wait", Usage: "if the lock is held, print its holder and exit with code 4", Local: true},
			&cli.BoolFlag{Name: "status", Usage: "show the holder and the waiters; without NAME, list all locks", Local: true},
			&cli.BoolFlag{Name: "prefix", Usage: "with --status, list the locks that start with NAME", Local: true},
		},
		Action: withClient(func(ctx context.Context, cmd *cli.Command, c *client.Client) error {
			switch {
			case cmd.Bool("status"):
				return lockStatus(ctx, cmd, c)
			case cmd.Bool("prefix"):
				return program.Usage(cmd, "--prefix requires --status")
			}
			return runLocked(ctx, cmd, c)
		}),
	}
}

// lock is one client's place in the queue for a lock. The key with the lowest create revision holds the lock.
type lock struct {
	client    *client.Client
	name, key string
	lease     int64
	tenth     time.Duration // one tenth of the TTL
	token     int64         // the create revision of key
	// deadlines holds the latest time at which the command must be killed, until it is received.
	deadlines chan time.Time
}

// runLocked implements "holdfast lock". It acquires the lock, runs the command, and releases the lock.
func runLocked(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	name := cmd.Args().First()
	var command []string
	var err error
	if cmd.NArg() != 1 {
		name, command, err = nameAndCommand(cmd, "NAME")
		if err != nil {
			return err
		}
	}
	ttl := cmd.Uint64("ttl")
	if ttl < lease.MinTTL || ttl > clustertime.MaxTTLSeconds {
		return program.Usage(cmd, "--ttl must be between %d seconds and 100 years", lease.MinTTL)
	}
	what := "lock " + printableKey(name)
	signals := job.NotifyTermination()
	defer signal.Stop(signals)

	grantRequested := time.Now()
	granted := new(pb.LeaseGrantResponse)
	if err := c.WriteV3(ctx, "lease/grant", &pb.LeaseGrantRequest{TTL: int64(ttl)}, granted); err != nil {
		return requestError(what, c, err)
	}
	l := &lock{
		client: c,
		name:   name,
		key:    fmt.Sprintf("%s/%x", name, granted.ID),
		lease:  granted.ID,
		tenth:  time.Duration(granted.TTL) * time.Second / 10,

		deadlines: make(chan time.Time, 1),
	}
	l.confirm(grantRequested)

	// held is canceled, with the reason as its cause, as soon as the lock is lost.
	held, markLost := context.WithCancelCause(ctx)
	defer func() {
		markLost(nil)
		l.release(ctx, cmd, ttl)
	}()
	go func() { markLost(l.keepAlive(held, grantRequested)) }()

	acquired := make(chan error, 1)
	go func() { acquired <- l.acquire(held, !cmd.Bool("no-wait")) }()
	select {
	case err = <-acquired:
	case s := <-signals:
		return &program.PlainError{Code: exitSignaled + int(s.(syscall.Signal))}
	}
	if lost := context.Cause(held); lost != nil {
		return commandError(what, l.key, lost, "the command was not started; try again")
	}
	if coded, ok := errors.AsType[codedError](err); ok {
		return commandError(what, name, coded, "the command was not started; try again later")
	}
	if err != nil {
		return requestError(what, c, err)
	}
	go func() { markLost(l.awaitLoss(held)) }()
	if command == nil {
		return l.hold(held, cmd, signals)
	}
	return l.run(held, cmd, command, signals)
}

// hold prints the lock's key, and waits until a signal arrives or held is done.
func (l *lock) hold(held context.Context, cmd *cli.Command, signals <-chan os.Signal) error {
	if err := write(cmd.Root().Writer, []byte(printableKey(l.key)+"\n")); err != nil {
		return err
	}
	select {
	case <-signals:
		return nil
	case <-held.Done():
		return commandError("lock "+printableKey(l.name), l.key, context.Cause(held), "stop the work that it protects")
	}
}

// release revokes the lease, which deletes the client's key. A failure only causes a warning, because the lease expires
// within ttl seconds anyway.
func (l *lock) release(ctx context.Context, cmd *cli.Command, ttl uint64) {
	err := l.client.ReadV3(ctx, "lease/revoke", &pb.LeaseRevokeRequest{ID: l.lease}, new(pb.LeaseRevokeResponse))
	if err != nil && !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		cmdline.Warn(cmd, "could not release the lock: %v; it expires within %d seconds", err, ttl)
	}
}

// keepAlive renews the lease until ctx is done or the lock is lost. confirmed is when the lease was requested.
func (l *lock) keepAlive(ctx context.Context, confirmed time.Time) error {
	var failure error
	pause := renewTenths * l.tenth
	for {
		deadline := confirmed.Add(giveUpTenths * l.tenth)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(pause, time.Until(deadline))):
		}
		sent := time.Now()
		response := new(pb.LeaseKeepAliveResponse)
		if !sent.Before(deadline) {
			return l.unconfirmed(cmp.Or(failure, context.DeadlineExceeded))
		}
		attempt, cancel := context.WithDeadline(ctx, deadline)
		failure = l.client.ReadV3(attempt, "lease/keepalive", &pb.LeaseKeepAliveRequest{ID: l.lease}, response)
		cancel()
		switch {
		case failure != nil:
			pause = lockRetryPause
		case response.TTL <= 0:
			return codedError{
				error: fmt.Errorf("%w: its lease has expired or was revoked", errLockLost),
				code:  exitCondition,
			}
		default:
			confirmed = sent
			l.confirm(sent)
			pause = renewTenths*l.tenth - time.Since(sent)
		}
	}
}

// confirm postpones the command's deadline, after the cluster has confirmed a request for the lease that was sent at that time.
func (l *lock) confirm(sent time.Time) {
	select {
	case <-l.deadlines: // outdated
	default:
	}
	l.deadlines <- sent.Add((giveUpTenths + graceTenths) * l.tenth)
}

// unconfirmed returns the error for a lock whose keepalives have failed for too long.
func (l *lock) unconfirmed(cause error) error {
	return codedError{
		error: fmt.Errorf("%w: no keepalive was confirmed for %v: %v", errLockLost, giveUpTenths*l.tenth, cause),
		code:  exitCondition,
	}
}

// acquire joins the queue, and waits until the keys ahead have been deleted.
func (l *lock) acquire(ctx context.Context, wait bool) error {
	put := new(pb.PutResponse)
	own := &pb.PutRequest{Key: []byte(l.key), Value: []byte(describeProcess()), Lease: l.lease}
	if err := l.client.WriteV3(ctx, "kv/put", own, put); err != nil {
		return err
	}
	l.token = put.GetHeader().GetRevision()
	for {
		// Fetch the two newest keys created at or before the token: the client's own key and its predecessor.
		request := &pb.RangeRequest{
			MaxCreateRevision: l.token,
			SortTarget:        pb.RangeRequest_CREATE,
			SortOrder:         pb.RangeRequest_DESCEND,
			Limit:             2,
		}
		request.Key, request.RangeEnd = client.PrefixRange(l.name + "/")
		queue, err := l.read(ctx, request)
		switch {
		case err != nil:
			return err
		case len(queue.Kvs) == 1: // no predecessor
			return nil
		case !wait:
			return codedError{error: errors.New(l.describeHolder(ctx)), code: exitCondition}
		}
		l.awaitDeletion(ctx, queue.Kvs[1], queue.GetHeader().GetRevision())
	}
}

// describeProcess returns the value of a lock's key, with which an operator can find the process on the client's
// machine. It omits the host name, because only the root role may see where a client runs.
func describeProcess() string { return fmt.Sprintf("pid %d", os.Getpid()) }

// awaitLoss waits until ctx is done or the client's key is deleted.
func (l *lock) awaitLoss(ctx context.Context) error {
	for {
		own, err := l.read(ctx, &pb.RangeRequest{Key: []byte(l.key)})
		if err != nil {
			return err
		}
		l.awaitDeletion(ctx, own.Kvs[0], own.GetHeader().GetRevision())
	}
}

// read reads a range that starts with the client's key, and fails if that key is missing. It retries while the cluster
// is unavailable, because keepAlive decides when to give up.
func (l *lock) read(ctx context.Context, request *pb.RangeRequest) (*pb.RangeResponse, error) {
	for {
		response := new(pb.RangeResponse)
		err := l.client.ReadV3(ctx, "kv/range", request, response)
		if err == nil {
			if len(response.Kvs) == 0 || response.Kvs[0].CreateRevision != l.token {
				return nil, codedError{error: fmt.Errorf("%w: its key was deleted", errLockLost), code: exitCondition}
			}
			return response, nil
		}
		if ctx.Err() != nil || exitCode(err) == exitDenied {
			return response, err
		}
		time.Sleep(lockRetryPause)
	}
}

// awaitDeletion waits for kv to be deleted after the given revision. It also returns on an error or a timeout, because
// a partitioned member sends no events.
func (l *lock) awaitDeletion(ctx context.Context, kv *mvccpb.KeyValue, revision int64) {
	ctx, cancel := context.WithTimeout(ctx, renewTenths*l.tenth)
	defer cancel()
	watch := &pb.WatchCreateRequest{
		Key:           kv.Key,
		StartRevision: revision + 1,
		Filters:       []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT},
	}
	stopAtFirstEvent := func(*pb.WatchResponse) bool { return false }
	err := l.client.WatchV3(ctx, watch, stopAtFirstEvent)
	if err != nil && ctx.Err() == nil {
		time.Sleep(lockRetryPause)
	}
}

// run runs the command until it exits or held is done. It forwards signals, and keeps the lock while the command
// handles them. Only a command that exits by itself may leave processes behind.
func (l *lock) run(held context.Context, cmd *cli.Command, command []string, signals <-chan os.Signal) error {
	what := "lock " + printableKey(l.name)
	token := strconv.FormatInt(l.token, 10)
	work, err := job.Start(job.Command{
		Args:   command,
		Env:    append(os.Environ(), "HOLDFAST_FENCING_TOKEN="+token, "ETCD_LOCK_REV="+token, "ETCD_LOCK_KEY="+l.key),
		Stdin:  cmd.Root().Reader,
		Stdout: unescaped(cmd.Root().Writer),
		Stderr: unescaped(cmd.Root().ErrWriter),
	}, <-l.deadlines)
	if err != nil {
		return commandError(what, command[0], err, "check that the command exists and is executable")
	}
	defer work.Close()
	go func() {
		for {
			select {
			case deadline := <-l.deadlines:
				work.SetDeadline(deadline)
			case <-held.Done():
				return
			}
		}
	}()

	interrupted := false
	for {
		select {
		case s := <-signals:
			interrupted = true
			work.Signal(s.(syscall.Signal))
		case <-held.Done():
			work.Signal(syscall.SIGTERM)
			work.TerminateDetached()
			work.KillAfter(context.Background(), graceTenths*l.tenth)
			<-work.Exited
			return commandError(what, l.key, context.Cause(held), "the command was stopped")
		case exit := <-work.Exited:
			if interrupted || exit.Status.Signaled() {
				// Keep the lock for up to one TTL while the command's children exit.
				work.TerminateDetached()
				work.KillAfter(held, 10*l.tenth)
			}
			switch {
			case exit.Expired: // this process was suspended
				return commandError(what, l.key, l.unconfirmed(context.DeadlineExceeded), "the command was stopped")
			case exit.Status.Signaled():
				return &program.PlainError{Code: exitSignaled + int(exit.Status.Signal())}
			case exit.Status.ExitStatus() != program.ExitSuccess:
				return &program.PlainError{Code: exit.Status.ExitStatus()}
			}
			return nil
		}
	}
}
