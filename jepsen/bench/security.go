package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"holdfast/jepsen/process"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// user is the name of the clients' certificate, user and role.
const user = "bench"

// A securedStore is a cluster that clients reach with mutual TLS.
type securedStore struct {
	first   *process.Node
	targets []Target // one per member
}

// secure creates certificates in dir with the holdfast program, and configures the members of c to use them. The
// members keep their http client URLs for health checks.
func secure(
	ctx context.Context, c *process.Cluster, title string, holdfast process.Program, dir string,
) (*securedStore, error) {
	config, err := process.IssueCertificates(ctx, holdfast.Path, dir, user, []string{"member", "127.0.0.1"})
	if err != nil {
		return nil, fmt.Errorf("create certificates: %w", err)
	}
	s := &securedStore{first: c.Members[0]}
	for _, m := range c.Members {
		url, err := process.FreeURL()
		if err != nil {
			return nil, err
		}
		m.Extra = append(m.Extra, "--listen-client-urls", m.ClientURL+","+https(url), "--client-cert-auth", "--peer-client-cert-auth")
		m.Extra = append(m.Extra, process.TLSFlags(dir, "member")...)
		address := process.Addr(url)
		s.targets = append(s.targets, Target{Name: title, Protocol: EtcdV3, Addresses: []string{address}, TLS: config})
	}
	return s, nil
}

// enableAuth restricts the user to the given number of ranges, of which one has the keys of the generators, and checks that
// the restriction is in effect.
func (s *securedStore) enableAuth(ctx context.Context, ranges int) error {
	return s.targets[0].callV3(ctx, func(c *grpcSession) error {
		auth := pb.NewAuthClient(c.channel)
		err := errors.Join(
			errorOf(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "root", Password: rand.Text()})),
			errorOf(auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})),
			errorOf(auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: user})),
			s.targets[0].grantRanges(ctx, ranges),
			errorOf(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: user, Password: rand.Text()})),
			errorOf(auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: user, Role: user})),
			errorOf(auth.AuthEnable(ctx, &pb.AuthEnableRequest{})))
		if err != nil {
			return fmt.Errorf("enable authentication: %w", err)
		}
		if err := c.put(readinessKey, nil); !errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
			return errors.Join(errors.New("a write without permission was not denied"), err)
		}
		return nil
	})
}

func errorOf[T any](_ T, err error) error { return err }
