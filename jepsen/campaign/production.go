//go:build linux

package campaign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"time"

	"holdfast/internal/client"
	"holdfast/jepsen"
	"holdfast/jepsen/process"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
)

// The machines of a production run.
const (
	memoryBytes = 1 << 30
	diskBytes   = 8 << 30
	zoneDelay   = time.Millisecond // half of the round trip between two members
)

// Application starts a program that uses the store during a production run, and returns when the program is ready. Its
// stop function must be called unless it fails, and returns an error if the program was harmed by the faults.
type Application func(ctx context.Context, store *Store) (stop func() error, err error)

// Store is what an [Application] needs to use the cluster.
type Store struct {
	// Namespace is the network namespace from which the members are reachable. Its loopback device is up.
	Namespace *process.Namespace
	// URLs lists the members' client URLs.
	URLs []string
	// Dir is Config.Dir. It contains ca.crt and ca.key.
	Dir string

	name   string
	runner *runner
}

// AddUser creates a user whose password is its name, and its certificate NAME.crt and NAME.key in Dir. The user can read
// and write the keys with a prefix, or has the root role if prefix is empty.
func (s *Store) AddUser(ctx context.Context, name, prefix string) error {
	if err := s.runner.runCertCommand(ctx, "issue", name); err != nil {
		return err
	}
	return s.runner.addUser(ctx, name, prefix)
}

// Acknowledged records that one of the application's writes has just succeeded, for [Result.WritePauses].
func (s *Store) Acknowledged() { s.runner.acknowledged(s.name, 0, 1) }

// provision gives a member its own disk, a memory limit, and a connection for the runner's v3 requests.
func (c *cluster) provision(ctx context.Context, n *node) (err error) {
	if n.disk, err = process.NewDisk(ctx, c.file(n.Name+".disk"), diskBytes); err != nil {
		return err
	}
	n.DataDir = c.file(filepath.Join(n.Name+".disk", "data"))
	if n.cgroup, err = process.NewCgroup(memoryBytes); err != nil {
		return err
	}
	n.Wrapper = n.cgroup.Command(n.Wrapper...)
	return c.connect(n, credentials.NewTLS(c.tls))
}

// connect creates the connection for the runner's v3 requests to n.
func (c *cluster) connect(n *node, security credentials.TransportCredentials) (err error) {
	// The connection recovers quickly, so that the pauses are the store's and not the client's.
	n.conn, err = grpc.NewClient("passthrough:///"+process.Addr(n.ClientURL),
		grpc.WithTransportCredentials(security),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return c.network.hub.Dial(ctx, addr)
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: writeInterval, Multiplier: 1, MaxDelay: writeInterval},
			MinConnectTimeout: 2 * time.Second,
		}))
	return err
}

// release undoes provision. The node must be down.
func (n *node) release() (err error) {
	if n.conn != nil {
		err = n.conn.Close()
	}
	if n.cgroup != nil {
		err = errors.Join(err, n.cgroup.Remove())
	}
	if n.disk != nil {
		err = errors.Join(err, n.disk.Unmount())
	}
	return err
}

// productionFlags returns the settings of docs/guides/production.md that other runs do not use, or their equivalents
// for etcd.
func (c *cluster) productionFlags(n *node) []string {
	// With Holdfast's default of 100,000 entries, an hour would cover only two cycles of the log's disk usage.
	flags := []string{"--client-cert-auth", "--snapshot-count", "10000"}
	if c.cfg.holdfast() {
		// With hourly snapshots, the final rebuild would replay only the last minutes of the log.
		return append(flags, "--snapshot-location", c.file("backups"), "--snapshot-log-interval", "10s", "--snapshot-interval", "24h")
	}
	// etcd's default tokens do not survive a restart, which demotes Patroni's primary.
	tokens := "jwt,sign-method=ES256,ttl=24h,priv-key=" + c.file(jepsen.Root+".key")
	return append(flags, "--peer-client-cert-auth", "--listen-metrics-urls", n.OpsURL, "--auth-token", tokens)
}

// retryV3 is like retry, but bounds each attempt by requestTimeout.
func retryV3(ctx context.Context, f func(context.Context) error) error {
	return retry(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		return f(ctx)
	})
}

func errorOf[T any](_ T, err error) error { return err }

// addUser implements [Store.AddUser], without the certificate.
func (c *cluster) addUser(ctx context.Context, name, prefix string) (err error) {
	auth := pb.NewAuthClient(c.nodes[0].conn)
	role := jepsen.Root
	if prefix != "" {
		role = name
		key, end := client.PrefixRange(prefix)
		permission := &authpb.Permission{PermType: authpb.READWRITE, Key: key, RangeEnd: end}
		err = errors.Join(
			errorOf(auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: role})),
			errorOf(auth.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: permission})))
	}
	err = errors.Join(err,
		errorOf(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: name})),
		errorOf(auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: role})))
	if err != nil {
		return fmt.Errorf("add the user %s: %w", name, err)
	}
	return nil
}

// enableV3Auth creates the user of the runner's certificate, and enables authentication.
func (c *cluster) enableV3Auth(ctx context.Context) error {
	if err := c.addUser(ctx, jepsen.Root, ""); err != nil {
		return err
	}
	return errorOf(pb.NewAuthClient(c.nodes[0].conn).AuthEnable(ctx, &pb.AuthEnableRequest{}))
}

// moveLeader makes target the leader.
func (c *cluster) moveLeader(ctx context.Context, target *node) error {
	return retryV3(ctx, func(ctx context.Context) error {
		wanted, err := pb.NewMaintenanceClient(target.conn).Status(ctx, &pb.StatusRequest{})
		if err != nil || wanted.Leader == wanted.Header.MemberId {
			return err
		}
		for _, n := range c.members() {
			maintenance := pb.NewMaintenanceClient(n.conn)
			status, err := maintenance.Status(ctx, &pb.StatusRequest{})
			if err != nil {
				return err
			}
			if status.Leader == status.Header.MemberId {
				return errorOf(maintenance.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: wanted.Header.MemberId}))
			}
		}
		return errors.New("there is no leader")
	})
}

// runProduction runs the applications, the writer and the nemeses, and then checks the members' data and the backup.
func (r *runner) runProduction(ctx context.Context, enabled []nemesis) error {
	stopApplications, err := r.startApplications(ctx)
	if err != nil {
		return err
	}
	w := &writer{runner: r}
	err = r.work(ctx, enabled, w.run)
	stopApplications()
	if err != nil || ctx.Err() != nil {
		return err
	}
	w.finish(ctx)
	r.report("availability", len(r.result.Faults), r.result.checkPauses())
	r.report("hashes", r.cfg.Nodes, r.compareV3Hashes(ctx))
	if r.cfg.holdfast() {
		keys, err := r.checkBackup(ctx)
		r.report("backup", keys, err)
	}
	r.report("exits", len(r.nodes), each(r.nodes, (*node).stop))
	return nil
}

// startApplications starts all applications, or none. The returned function stops them and reports their results.
func (r *runner) startApplications(ctx context.Context) (stopAll func(), err error) {
	var stops []func()
	stopAll = func() {
		for _, stop := range slices.Backward(stops) {
			stop()
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.cfg.Applications)) {
		store := &Store{Namespace: r.network.hub, Dir: r.cfg.Dir, name: name, runner: r}
		for _, n := range r.nodes {
			store.URLs = append(store.URLs, n.ClientURL)
		}
		stop, err := r.cfg.Applications[name](ctx, store)
		if err != nil {
			stopAll()
			return nil, fmt.Errorf("start %s: %w", name, err)
		}
		stops = append(stops, func() { r.report(name, 1, stop()) })
		r.logf("started %s", name)
	}
	return stopAll, nil
}

// compareV3Hashes compares the members' hashes of the v3 key space. Expiring leases may still change it.
func (r *runner) compareV3Hashes(ctx context.Context) error {
	type hash struct {
		revision, compacted int64
		sum                 uint32
	}
	var all []hash
	err := retryV3(ctx, func(ctx context.Context) error {
		all = nil
		for _, n := range r.members() {
			response, err := pb.NewMaintenanceClient(n.conn).HashKV(ctx, &pb.HashKVRequest{})
			if err != nil {
				return err
			}
			h := hash{revision: response.Header.Revision, compacted: response.CompactRevision, sum: response.Hash}
			all = append(all, h)
			if h.revision != all[0].revision || h.compacted != all[0].compacted {
				return fmt.Errorf("the members report no hashes at a common revision: %+v", all)
			}
		}
		return nil
	})
	if err == nil && len(slices.Compact(slices.Clone(all))) > 1 {
		err = fmt.Errorf("the hashes of %v differ: %+v", names(r.members()), all)
	}
	return err
}
