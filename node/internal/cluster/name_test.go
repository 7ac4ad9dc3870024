package cluster

import (
	"strings"
	"testing"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var invalidNames = []string{
	"a b", "a=b", "a,b", "a\nb", "a\x7f", "a\u0085", "a\u00a0b", "a\u200bb", "\ufeffa", "a\u202e", "a\u3000b", "a\xff",
	strings.Repeat("a", kernel.MaxNameBytes+1),
}

func TestOneRuleForNames(t *testing.T) {
	checks := func(name string) map[string]error {
		return map[string]error{
			"rule":    CheckName(name),
			"member":  (&Config{Name: name, DataDir: t.TempDir()}).checkNames(),
			"client":  (&Config{Name: name, Mode: Client}).checkNames(),
			"initial": (&Config{Name: "n1", DataDir: t.TempDir(), Initial: []InitialMember{{Name: name}}}).checkNames(),
			"peer":    (&Node{Name: name, PeerAddr: "127.0.0.1:1"}).Validate(),
		}
	}
	for _, name := range []string{"n1", "etcd-0.etcd", "fe80::1%eth0", "nœud", "节点", `CORP\n1`, strings.Repeat("a", kernel.MaxNameBytes)} {
		for where, err := range checks(name) {
			assert.NoError(t, err, "%s: %q", where, name)
		}
	}
	for _, name := range invalidNames {
		for where, err := range checks(name) {
			assert.Error(t, err, "%s: %q", where, name)
		}
	}
	assert.ErrorContains(t, (&Config{DataDir: t.TempDir()}).checkNames(), "empty")
	assert.NoError(t, (&Node{PeerAddr: "127.0.0.1:1"}).Validate(), "a request without a name")
	assert.ErrorContains(t, CheckName("a\u00a0b"), "U+00A0")
}

func TestStoredNamesRemainValid(t *testing.T) {
	const own, other = "node\u00a01", "node=2"
	restored := RestoredMember{State: kernel.New(), Self: 1, Members: []kernel.Member{
		{ID: 1, Name: own, PeerURLs: []string{"http://127.0.0.1:1"}},
		{ID: 2, Name: other, PeerURLs: []string{"http://127.0.0.1:2"}},
	}}
	cfg := Config{Name: own, DataDir: t.TempDir(), Initial: []InitialMember{{Name: own}, {Name: other}}}
	require.NoError(t, restored.Create(cfg.DataDir))
	assert.NoError(t, cfg.checkNames())
	assert.NoError(t, (&Node{Name: other, PeerAddr: "127.0.0.1:2", Cluster: 1}).Validate())

	cfg.Name = "n1"
	assert.NoError(t, cfg.checkNames(), "a valid new name")
	cfg.Name = "node\u00a03"
	assert.Error(t, cfg.checkNames(), "an invalid new name")

	joining := Config{Name: "n3", DataDir: t.TempDir(), Initial: cfg.Initial, Existing: true}
	assert.NoError(t, joining.checkNames())
}

func TestSuggestedCommandsQuoteUserText(t *testing.T) {
	const dir = "my data;$(id)"
	cfg := Config{Name: "$(id)", DataDir: dir, PeerURLs: []string{"http://[::1]:2380"}, ClientURLs: []string{"http://[::1]:2379"}}
	for _, test := range []struct{ text, want string }{
		{cfg.forceIgnoredAgain(), "--data-dir 'my data;$(id)'"},
		{cfg.forceIgnoredAfterRestore(), "--data-dir 'my data;$(id)'"},
		{bootstrapIgnoredForOldData(dir), "--data-dir 'my data;$(id)';"},
		{cfg.errRecovering().Error(), "--data-dir 'my data;$(id)'"},
		{cfg.errCopy(1, "a:1").Error(), `"rm 'my data;$(id)/member/`},
		{cfg.moveAsideCommand(datadir.Identity{}), `"mv 'my data;$(id)/member' 'my data;$(id)/member.`},
		{cfg.rejoinAdvice("a:1", ""), `"holdfast member add '$(id)' --peer-urls 'http://[::1]:2380'"`},
		{cfg.joinCommand("a:1"), `"holdfast join --endpoints 'http://[::1]:2379' a:1"`},
	} {
		assert.Contains(t, test.text, test.want)
	}
}
