package node_test

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/internal/fair"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/node/auth"
	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

// A privileged command is proposed only for a caller that is permitted, and a permission that is lost between the check
// and the application of the command does not count.
func TestPrivilegedCommandIsAuthorizedAtApplyTime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startNode(t).Member()
		ctx := t.Context()
		changeAccess := func(change auth.Change) {
			_, _, err := m.ChangeAccess(ctx, node.Embedder(), change)
			require.NoError(t, err)
		}
		hash, err := m.HashPassword(node.Embedder(), "secret")
		require.NoError(t, err)
		for _, name := range []string{access.RootName, "ann"} {
			changeAccess(func(a *access.Access) (*access.Access, error) {
				return a.WithUser(access.User{Name: name, Password: hash, Roles: []string{access.RootName}}), nil
			})
		}
		changeAccess(auth.SetEnabled(true))

		r := node.ReplicaOf(m)
		secret := &kernel.SetSecret{Name: "s", Sealed: "v"}
		_, err = r.Propose(ctx, replica.Caller{}, secret)
		require.ErrorIs(t, err, node.ErrForbidden, "the zero caller")

		deletedAfterCheck := replica.Client(func(a *access.Access) bool {
			if a.User("ann") == nil {
				return false
			}
			changeAccess(auth.DeleteUser("ann"))
			return true
		})
		_, err = r.Propose(ctx, deletedAfterCheck, secret)
		require.ErrorIs(t, err, node.ErrForbidden)
		require.Empty(t, m.Applied().Secrets)

		result, err := r.Propose(ctx, replica.Internal(), secret)
		require.NoError(t, err)
		require.Nil(t, result.Err)
	})
}

// Provisioning tools create many roles concurrently, through all members.
func TestConcurrentAccessChangesAllSucceed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const changesPerMember = 40
		c := clustertest.Start(t, clustertest.Config{Members: 3})
		c.Network.SetRoundTrip(2 * time.Millisecond)
		var group errgroup.Group
		for _, n := range c.Nodes {
			for i := range changesPerMember {
				group.Go(func() error {
					change := auth.AddRole(fmt.Sprint(n.Config.Name, "-", i))
					_, _, err := n.Member().ChangeAccess(t.Context(), node.Embedder(), change)
					return err
				})
			}
		}
		require.NoError(t, group.Wait())
		view, err := c.Leader().Member().Linearizable(t.Context())
		require.NoError(t, err)
		require.Len(t, view.Access.Roles, len(c.Nodes)*changesPerMember)
	})
}

// Each change on the leader invalidates the commands that are in flight, and a follower is slower to propose them again.
func TestSeriesOfAccessChangesDoesNotStarveFollower(t *testing.T) {
	for _, roundTrip := range []time.Duration{2 * time.Millisecond, 40 * time.Millisecond} {
		bubble.Test(t, func(t *testing.T) {
			c := clustertest.Start(t, clustertest.Config{Members: 3})
			c.Network.SetRoundTrip(roundTrip)
			leader := c.Leader().Member()
			follower := c.Nodes[slices.IndexFunc(c.Nodes, func(n *clustertest.Node) bool { return n.Member() != leader })].Member()
			changeAccess := func(m *node.Member, change auth.Change) error {
				_, _, err := m.ChangeAccess(t.Context(), node.Embedder(), change)
				return err
			}
			require.NoError(t, changeAccess(leader, auth.AddUser(access.RootName, "hash")))
			require.NoError(t, changeAccess(leader, auth.SetEnabled(true)))

			var done atomic.Bool
			var group errgroup.Group
			for range 3 {
				group.Go(func() (err error) {
					for err == nil && !done.Load() {
						err = changeAccess(leader, auth.SetPassword(access.RootName, "hash"))
					}
					return err
				})
			}
			time.Sleep(20 * roundTrip)
			for i := range 10 {
				_, err := follower.Write(t.Context(), node.Embedder(), &kernel.KeyCommand{Op: kernel.OpSet, Path: "/a"}, false)
				assert.NoError(t, err)
				assert.NoError(t, changeAccess(follower, auth.AddRole(fmt.Sprint(i))))
			}
			done.Store(true)
			require.NoError(t, group.Wait())
		})
	}
}

// The permissions change during every attempt.
func TestAccessChangeIsNotRetriedAfterRequestTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Members: 3})
		attempts := 0
		_, _, err := c.Nodes[0].Member().ChangeAccess(t.Context(), node.Embedder(), func(a *access.Access) (*access.Access, error) {
			attempts++
			_, _, err := c.Nodes[1].Member().ChangeAccess(t.Context(), node.Embedder(), auth.AddRole(fmt.Sprint(attempts)))
			time.Sleep(time.Minute)
			return a, err
		})
		require.ErrorIs(t, err, node.ErrBusy)
		require.Equal(t, 1, attempts)
	})
}

func TestMemberThatHasNotCaughtUpDeniesNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.New(t, clustertest.Config{Members: 3})
		lagging := c.Nodes[2]
		lagging.Config.Replica.SnapshotEntries = 1
		c.Start()
		enableAuth(t, c)
		time.Sleep(time.Minute) // the member takes a snapshot
		lagging.Stop()
		changeAccess(t, c, auth.SetEnabled(false))
		c.Isolate(lagging)
		lagging.Start()

		m := lagging.Member()
		require.True(t, m.Access().Enabled)
		caller := node.Caller{Authorization: []byte("Basic invalid")}
		_, err := m.Watch(caller, node.WatchQuery{Query: node.Query{Path: "/a"}})
		require.ErrorIs(t, err, node.ErrNotReady)
		_, err = m.Write(t.Context(), caller, &kernel.KeyCommand{Op: kernel.OpSet, Path: "/a"}, false)
		require.ErrorIs(t, err, node.ErrNotReady)
	})
}

func TestLoadIsRestrictedBeforeLogIsReplayed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Members: 3})
		enableAuth(t, c)
		time.Sleep(time.Second) // all members store the change
		restarted := c.Nodes[2]
		restarted.Stop()
		c.Isolate(restarted)
		restarted.Start()

		require.False(t, restarted.Member().Access().Enabled)
		load, err := restarted.Member().Load(node.Caller{Certified: "ann"})
		require.NoError(t, err)
		require.True(t, load.Restricted)
	})
}

// The member's snapshot predates authentication, and there is no leader to commit the rest of its log.
func TestRestartedMemberUsesPermissionsInItsLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Members: 3})
		restarted := c.Nodes[2]
		restarted.Member().SetSnapshotEntries(1)
		time.Sleep(time.Minute) // the member takes a snapshot
		restarted.Member().SetSnapshotEntries(1000)
		enableAuth(t, c)
		time.Sleep(time.Second) // all members store the change
		restarted.Stop()
		c.Isolate(restarted)
		restarted.Start()

		require.False(t, restarted.Member().Access().Enabled)
		_, err := restarted.Authorize(node.Caller{}, node.Root)
		require.ErrorIs(t, err, node.ErrForbidden)
		_, err = restarted.Member().Snapshot(node.Caller{}, 0)
		require.ErrorIs(t, err, node.ErrForbidden)
	})
}

// Authorization, resource accounting and the audit log agree on the caller for every kind of credential.
func TestCredentialsIdentifyCaller(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startNode(t)
		m := n.Member()
		hash, err := m.HashPassword(node.Embedder(), "secret")
		require.NoError(t, err)
		token, tokenText := auth.NewToken(access.RootName, time.Time{})
		_, unknownToken := auth.NewToken(access.RootName, time.Time{})
		_, _, err = m.ChangeAccess(t.Context(), node.Embedder(), func(a *access.Access) (*access.Access, error) {
			a = a.WithUser(access.User{Name: access.RootName, Password: hash, Roles: []string{access.RootName}})
			a = a.WithUser(access.User{Name: "ann", Password: hash})
			return auth.SetEnabled(true)(a.WithToken(token, 0))
		})
		require.NoError(t, err)
		login, err := m.Login(t.Context(), node.Caller{}, "ann", "secret")
		require.NoError(t, err)
		basic := func(pair string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(pair)) }

		for name, test := range map[string]struct {
			header, certified string
			want              string // empty if the caller is unauthenticated
			root              bool
		}{
			"none":                        {},
			"password":                    {header: basic("ann:secret"), want: "ann"},
			"password of root":            {header: basic("root:secret"), want: "root", root: true},
			"password of unknown user":    {header: basic("bob:secret")},
			"token":                       {header: "Bearer " + tokenText, want: access.TokenPrefix + token.ID, root: true},
			"unknown token":               {header: "Bearer " + unknownToken},
			"login":                       {header: "Bearer " + login, want: "ann"},
			"unknown login":               {header: "Bearer " + login + "0"},
			"certificate":                 {certified: "ann", want: "ann"},
			"certificate of root":         {certified: "root", want: "root", root: true},
			"certificate of unknown user": {certified: "bob"},
			"certificate and password":    {certified: "root", header: basic("ann:secret"), want: "ann"},
			"certificate and bad header":  {certified: "root", header: "Basic invalid"},
		} {
			caller := node.Caller{Authorization: []byte(test.header), Certified: test.certified, Client: fair.Client{Host: name}}
			a := m.Access()
			assert.Equal(t, test.want != "", n.Check(a, caller, node.AnyUser) == nil, name)
			assert.Equal(t, test.root, n.Check(a, caller, node.Root) == nil, name)
			assert.Equal(t, cmp.Or(test.want, fair.Guests), n.Recognize(caller), name)
			assert.Equal(t, test.want, n.NameOf(a, caller), name)
		}
	})
}

// Each token is used once, at the same time as the others.
func TestLoginsAreRenewedIndependently(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{})
		enableAuth(t, c)
		n := c.Leader().Node
		var callers []node.Caller
		for range 3 {
			token, err := n.Member().Login(t.Context(), node.Caller{}, "ann", "secret")
			require.NoError(t, err)
			callers = append(callers, node.Caller{Authorization: []byte("Bearer " + token)})
		}
		for range 2 {
			time.Sleep(node.DefaultLoginTimeout - time.Minute)
			for _, caller := range callers {
				require.NoError(t, n.Check(n.Member().Access(), caller, node.AnyUser))
			}
		}
	})
}
