package etcdv2

import (
	"testing"

	"holdfast/jepsen"
	kernelaccess "holdfast/kernel/access"

	"github.com/stretchr/testify/assert"
)

func TestUsersFileExplainsOnlyChangesOfDeclaredNames(t *testing.T) {
	type change = func(*kernelaccess.Access) *kernelaccess.Access
	declare := func(path string) change {
		return func(a *kernelaccess.Access) *kernelaccess.Access {
			return a.WithRole(kernelaccess.Role{Name: DeclaredPrefix + "app", Read: []string{path}})
		}
	}
	setUser := func(name, hash string) change {
		return func(a *kernelaccess.Access) *kernelaccess.Access {
			return a.WithUser(kernelaccess.User{Name: name, Password: hash})
		}
	}
	enable := func(a *kernelaccess.Access) *kernelaccess.Access {
		closed := *a
		closed.Enabled = true
		return &closed
	}
	for name, test := range map[string]struct {
		changes  []change
		findings int
	}{
		"a new version":           {changes: []change{declare("/2")}},
		"no change":               {changes: []change{declare("/1")}, findings: 1},
		"an unlisted user":        {changes: []change{declare("/2"), setUser("other", "hash")}, findings: 1},
		"a new hash for root":     {changes: []change{declare("/2"), setUser(jepsen.Root, "new")}, findings: 1},
		"enabling authentication": {changes: []change{declare("/2"), enable}, findings: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRunBuilder(t)
			for _, changes := range [][]change{{declare("/1"), setUser(jepsen.Root, "old")}, test.changes} {
				next := s.Kernel.Access()
				for _, apply := range changes {
					next = apply(next)
				}
				s.requestChange(jepsen.Operation{Op: jepsen.PutAccess, Key: "/enable"}, next)
				s.Run.Management = nil // the leader did this by itself
			}
			assert.Len(t, findings(t, s.End(), "permissions"), test.findings)
		})
	}
}
