package access

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestRolePatternsGrantReadAndWrite(t *testing.T) {
	a := &Access{
		Roles: []Role{
			{Name: "all", Read: []string{"/*"}},
			{Name: "dev", Read: []string{"/a", "/dev/*"}, Write: []string{"/dev*", "", "//*"}},
		},
	}
	for _, c := range []struct {
		role, path        string
		read, readBelow   bool
		write, writeBelow bool
	}{
		{role: RootName, path: "/x", read: true, readBelow: true, write: true, writeBelow: true},
		{role: "all", path: "/", read: true, readBelow: true},
		{role: "dev", path: "/"},
		{role: "dev", path: "/a", read: true},
		{role: "dev", path: "/a/b"},
		{role: "dev", path: "/A"},
		{role: "dev", path: "/dev", readBelow: true, write: true, writeBelow: true},
		{role: "dev", path: "/dev/x", read: true, readBelow: true, write: true, writeBelow: true},
		{role: "dev", path: "/device", write: true, writeBelow: true},
		{role: "gone", path: "/a"},
	} {
		roles := []string{"none", c.role}
		assert.Equal(t, []bool{c.read, c.readBelow, c.write, c.writeBelow}, []bool{
			a.MayRead(roles, c.path).Self, a.MayRead(roles, c.path).Below, a.MayWrite(roles, c.path).Self,
			a.MayWrite(roles, c.path).Below,
		}, "%s on %s", c.role, c.path)
	}
	assert.Zero(t, a.MayRead(nil, "/a"))
}
