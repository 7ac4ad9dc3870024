package formation

import (
	"os"
	"testing"

	"holdfast/node/internal/datadir"
	"holdfast/node/internal/members"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each sign of an existing cluster is sufficient on its own.
func TestNoClusterIsCreatedIfOneMayExist(t *testing.T) {
	b := NewBootstrapper(Config{Name: "a"})
	idle := Peer{Name: "b", Member: 2, Idle: true, Expect: 2}
	enough := []Peer{idle}
	silent := Peer{Name: "c", Expect: 2}
	for name, s := range map[string]Survey{
		"known cluster":  {Responded: enough, Cluster: 9},
		"unknown":        {Responded: enough, Unknown: assert.AnError},
		"quorum down":    {Responded: enough, Down: 2},
		"quorum silent":  {Responded: enough, Silent: []Peer{silent, {Name: "d", Expect: 1}}},
		"silent member":  {Responded: enough, Silent: []Peer{{Name: "b", Cluster: 9}}},
		"old data":       {Responded: []Peer{idle, {HasData: true}}},
		"higher expect":  {Responded: []Peer{idle, {Idle: true, Expect: 3}}},
		"lower expect":   {Responded: []Peer{idle, {Idle: true, Expect: 1}}},
		"only in gossip": {Silent: enough},
	} {
		_, err := b.quorum(&s, 2)
		assert.Error(t, err, name)
	}
	for name, s := range map[string]Survey{
		"down and silent":     {Responded: enough, Down: 1, Silent: []Peer{silent}},
		"silent client agent": {Responded: enough, Silent: []Peer{silent, {Name: "d"}}},
		"old addresses":       {Responded: enough, Silent: []Peer{silent, idle, {Name: "a", Expect: 2}}},
		"two addresses":       {Responded: []Peer{idle, idle}},
		"not candidates":      {Responded: []Peer{{Member: 3, Idle: true}, {Member: 4, Expect: 2}, idle}},
	} {
		others, err := b.quorum(&s, 2)
		assert.Len(t, others, 1, "%s: %v", name, err)
	}
	for _, responded := range [][]Peer{nil, enough} {
		assert.NoError(t, (&Survey{Responded: responded, Down: 2}).Doubt())
		assert.Error(t, (&Survey{Responded: responded, Unknown: assert.AnError}).Doubt())
		assert.Error(t, (&Survey{Responded: append(responded, Peer{HasData: true})}).Doubt())
	}
}

func TestServersMustAgreeOnRootPassword(t *testing.T) {
	for _, own := range []bool{false, true} {
		b := NewBootstrapper(Config{HasRootPassword: own})
		check := func(reported *bool, others ...Peer) error {
			candidate := Peer{Member: 2, Idle: true, Expect: 2, RootPassword: reported}
			_, err := b.quorum(&Survey{Responded: append(others, candidate)}, 2)
			return err
		}
		assert.ErrorContains(t, check(new(!own)), "--initial-root-password-file")
		assert.NoError(t, check(&own))
		assert.NoError(t, check(nil), "an older build")
		assert.NoError(t, check(&own, Peer{Idle: true, RootPassword: new(!own)}), "a server that only joins later")
	}
}

func TestPaxosStateIsSavedBeforeItIsUsed(t *testing.T) {
	b := NewBootstrapper(Config{DataDir: t.TempDir()})
	require.NoError(t, b.Load())
	for _, wantChosen := range []bool{false, true} { // a promise, then a proposal
		before := b.Acceptor()
		require.NoError(t, os.RemoveAll(datadir.RaftPath(b.cfg.DataDir)))
		_, chosen := b.Step(&Survey{}, 1)
		require.False(t, chosen)
		require.Equal(t, before, b.Acceptor())

		require.NoError(t, os.Mkdir(datadir.RaftPath(b.cfg.DataDir), 0o700))
		_, chosen = b.Step(&Survey{}, 1)
		require.Equal(t, wantChosen, chosen)
		restarted := NewBootstrapper(b.cfg)
		require.NoError(t, restarted.Load())
		require.Equal(t, b.Acceptor(), restarted.Acceptor())
	}
	require.Error(t, NewBootstrapper(Config{DataDir: datadir.BootstrapPath(b.cfg.DataDir)}).Load(), "unreadable state")

	b.acceptor.Voters = []members.Peer{{ID: b.acceptor.ID + 1}}
	_, ok := b.Identity()
	require.False(t, ok, "the configuration was chosen without this server")
}

func TestServersWithoutBootstrapExpectAreNamed(t *testing.T) {
	b := NewBootstrapper(Config{Name: "a"})
	agent := Peer{Name: "agent"}
	c := Peer{Name: "c", Member: 3, Idle: true}
	_, err := b.quorum(&Survey{Responded: []Peer{c, agent, {Name: "b", Member: 2, Idle: true}, c}}, 3)
	assert.EqualError(t, err,
		"found 1 of 3 servers, because those without --bootstrap-expect do not count: b, c; restart them with --bootstrap-expect 3")

	_, err = b.quorum(&Survey{Responded: []Peer{agent}}, 3)
	assert.ErrorIs(t, err, errTooFew)
}
