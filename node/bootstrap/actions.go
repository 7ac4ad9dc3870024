package bootstrap

import (
	"context"
	"crypto/rand"
	"strconv"
	"time"

	"holdfast/internal/fair"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/internal/cluster"
	"holdfast/node/internal/replica"
)

// create creates a single-node cluster and its administrator. The cluster may already exist from an earlier attempt.
func (b *Bootstrap) create(ctx context.Context, r *Request) error {
	license, err := b.checkLicense(r)
	if err != nil {
		return err
	}
	if b.manager.Member() == nil {
		if err := b.checkLocal(r, 0); err != nil {
			return err
		}
		b.setState(Creating)
		labels := append(r.labels(),
			kernel.Label{Name: LabelName, Value: r.Cluster.Name},
			kernel.Label{Name: LabelCreated, Value: timestamp()})
		if license.MaxNodes > 0 {
			labels = append(labels, kernel.Label{Name: labelMaxNodes, Value: strconv.Itoa(license.MaxNodes)})
		}
		if r.rackAware() {
			labels = append(labels, kernel.Label{Name: LabelRackAware, Value: "1"})
		}
		if err := b.enter(ctx, r, cluster.Entry{Labels: labels, Unfinished: CreateCluster}); err != nil {
			return err
		}
	}
	if err := b.setAdministrator(ctx, r); err != nil {
		return err
	}
	return b.complete(ctx)
}

// enter creates, joins or recovers a cluster as described by e.
func (b *Bootstrap) enter(ctx context.Context, r *Request, e cluster.Entry) error {
	e.Timeout = actionTimeout
	e.Persistent = r.Node.Paths.Persistent
	e.Ephemeral = r.Node.Paths.Ephemeral
	e.Replaces = r.Node.Identity.UID
	_, err := b.manager.Enter(ctx, e)
	return err
}

// complete waits until this node is ready and then clears the unfinished marker.
func (b *Bootstrap) complete(ctx context.Context) error {
	if err := b.waitReady(ctx); err != nil {
		return err
	}
	return b.manager.DataDir().SetUnfinished("")
}

// setAdministrator creates a new cluster's first user and enables authentication, which requires a root user. If the
// administrator has a different name, root is created with a random password.
func (b *Bootstrap) setAdministrator(ctx context.Context, r *Request) error {
	client := fair.Client{}
	hash, err := b.passwords.Hash(r.Credentials.Password, client)
	if err != nil {
		return err
	}
	rootHash, err := b.passwords.Hash(rand.Text(), client)
	if err != nil {
		return err
	}
	member := b.manager.Member().Replica()
	return retry(ctx, func(ctx context.Context) error {
		return addAdministrator(ctx, member, r.Credentials.Username, hash, rootHash)
	})
}

// addAdministrator adds a user with the root role and enables authentication, in a single change. It also adds the root
// user, with rootHash, if there is none. It is safe to retry.
func addAdministrator(ctx context.Context, r *replica.Replica, name, hash, rootHash string) error {
	view, err := r.Linearizable(ctx)
	if err != nil {
		return err
	}
	if view.Access.Enabled {
		return nil // an earlier attempt with an unknown outcome succeeded
	}
	roles := []string{access.RootName}
	updated := view.Access.WithUser(access.User{Name: name, Password: hash, Roles: roles})
	if updated.User(access.RootName) == nil {
		updated = updated.WithUser(access.User{Name: access.RootName, Password: rootHash, Roles: roles})
	}
	updated.Enabled = true
	result, err := r.Propose(ctx, replica.Unprivileged(), kernel.NewReplaceAccess(updated))
	if err == nil && result.Err != nil {
		err = result.Err
	}
	return err
}

// join adds this node to the cluster specified in the request.
func (b *Bootstrap) join(ctx context.Context, r *Request) error {
	through, err := b.checkJoin(ctx, r)
	if err != nil {
		return err
	}
	b.setState(Joining)
	entry := cluster.Entry{Through: through, Credential: r.credential(), Labels: r.labels()}
	if err := b.enter(ctx, r, entry); err != nil {
		return err
	}
	return b.waitReady(ctx)
}

// waitReady waits until this node serves reads and writes, which may require copying a large state.
func (b *Bootstrap) waitReady(ctx context.Context) error {
	for b.node.CheckReady() != nil {
		if !wait(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// retry calls do until it succeeds or actionTimeout expires. do must be idempotent.
func retry(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	for {
		err := do(ctx)
		if err == nil {
			return nil
		}
		if !wait(ctx, pollInterval) {
			return err
		}
	}
}

// wait sleeps for d. It returns false if ctx is done first.
func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
