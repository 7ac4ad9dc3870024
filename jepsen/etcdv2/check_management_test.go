package etcdv2

import (
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"holdfast/jepsen"
	"holdfast/kernel/access"
)

const selfRequest = "GET /v1/agent/self"

// manage adds a management request to n1 that returned the given status.
func (s *runBuilder) manage(request, user string, status int) {
	o := jepsen.Operation{
		Process:  4,
		Op:       jepsen.Manage,
		Key:      request,
		User:     user,
		Member:   at1,
		Call:     s.Now,
		Return:   s.Now + ms,
		Outcome:  jepsen.Fail,
		Response: jepsen.Response{Status: status},
	}
	switch status {
	case http.StatusOK:
		o.Outcome = jepsen.OK
		o.Status = 0
	case http.StatusUnauthorized, http.StatusForbidden:
		o.ErrorCode = jepsen.CodeUnauthorized
	}
	s.Now += 10 * ms
	s.Run.Management = append(s.Run.Management, o)
}

// forgetCommits removes n1's commits starting at a log index, as if n1 had been partitioned.
func (s *runBuilder) forgetCommits(from uint64) {
	s.Run.Commits = slices.DeleteFunc(s.Run.Commits, func(k jepsen.Commit) bool { return k.Member == "n1" && k.LogIndex >= from })
}

// manages builds a run with management requests before and after authentication is enabled, and with a root token that
// is revoked.
func manages(s *runBuilder) {
	s.manage(selfRequest, "", http.StatusOK)
	s.prepare()
	s.requestChange(jepsen.Operation{Op: jepsen.PostAccess, Key: "/tokens", Arg: `{"role":"root"}`},
		s.Kernel.Access().WithToken(access.Token{ID: "t", Hash: "h", Role: jepsen.Root}, 0))
	s.manage(selfRequest, "token t", http.StatusOK)
	s.Run.History[s.restore(s.archive())].User = "token t"
	s.requestChange(jepsen.Operation{Op: jepsen.DeleteAccess, Key: "/tokens/t"}, s.Kernel.Access().WithoutToken("t"))
	s.manage(selfRequest, "token t", http.StatusForbidden)
	s.manage(selfRequest, "", http.StatusServiceUnavailable)
	s.manage(selfRequest, jepsen.Root, http.StatusServiceUnavailable)
	s.manage(selfRequest, jepsen.Root, http.StatusOK)
	s.manage(statusRequest, jepsen.Worker, http.StatusOK)
	s.manage(statusRequest, "", http.StatusUnauthorized)
	s.manage(healthRequest, "", http.StatusOK)
}

func TestManagementPermissionsAreChecked(t *testing.T) {
	request := func(request, user string, status int) func(*runBuilder) {
		return func(s *runBuilder) { s.manage(request, user, status) }
	}
	requireDetects(t, "permissions", manages, []corruption{
		{name: "a guest", describe: request(selfRequest, "", http.StatusOK), want: "was served"},
		{name: "a wrong password", describe: request(selfRequest, jepsen.WrongPasswordUser, http.StatusOK), want: "was served"},
		{name: "a user without the role root", describe: request(selfRequest, jepsen.Worker, http.StatusOK), want: "was served"},
		{name: "a revoked token", describe: request(selfRequest, "token t", http.StatusOK), want: "was served"},
		{
			name:     "an invalid request reaches its handler",
			describe: request("DELETE /v2/members/1", "", http.StatusNotFound),
			want:     "was served",
		},
		{name: "the status without credentials", describe: request(statusRequest, "", http.StatusOK), want: "was served"},
		{name: "root is denied", describe: request(selfRequest, jepsen.Root, http.StatusForbidden), want: "was denied"},
		{name: "a user is denied the status", describe: request(statusRequest, jepsen.Worker, http.StatusForbidden), want: "was denied"},
		{name: "the health check is denied", describe: request(healthRequest, "", http.StatusUnauthorized), want: "was denied"},
		{name: "a joining member", describe: func(s *runBuilder) {
			s.forgetCommits(0)
			s.Run.Joined = append(s.Run.Joined, jepsen.Joined{Member: "n1", At: s.Now})
			s.manage(selfRequest, "", http.StatusOK)
		}, want: "was served"},
		{name: "a client agent", describe: func(s *runBuilder) {
			s.forgetCommits(0)
			s.Run.Formation = &jepsen.Formation{Nodes: []jepsen.NodeLife{{Name: "n1", Agent: true}}}
			s.manage(selfRequest, "", http.StatusOK)
		}, want: "was served"},
		{name: "a server that has left its cluster", describe: func(s *runBuilder) {
			s.Run.Formation = &jepsen.Formation{Nodes: []jepsen.NodeLife{{Name: "n1", From: s.Now}}}
			s.manage(selfRequest, "", http.StatusOK)
		}, want: "was served"},
		{name: "a member that restarts from an old snapshot", describe: func(s *runBuilder) {
			s.Run.Commits = append(s.Run.Commits, jepsen.Commit{Member: "n1", Life: 2, At: s.Now, LogIndex: 1, Restored: true})
			s.manage(selfRequest, "", http.StatusOK)
		}, want: "was served"},
		{name: "a snapshot that its own permissions forbid", describe: func(s *runBuilder) {
			s.Run.History = append(s.Run.History, jepsen.Operation{
				Op:       jepsen.StaleSave,
				Key:      "/",
				Member:   at1,
				Outcome:  jepsen.Fail,
				Contents: jepsen.Contents{SavedAccess: s.Kernel.Access()},
			})
		}, want: "whose own users"},
		{name: "a restore with a revoked token", describe: func(s *runBuilder) {
			o := &s.Run.History[s.restore(s.archive())]
			o.User = "token t"
			o.Call = 0
			o.Outcome = jepsen.Unknown
		}, want: "took effect"},
		{name: "a change of roles by a guest", describe: func(s *runBuilder) {
			s.allow(true)
			o := &s.Run.Management[len(s.Run.Management)-1]
			o.User = ""
			o.Outcome = jepsen.Unknown
		}, want: "no authorized client requested this change"},
	})
}

// A member without a leader may use its local permissions, which can be older or newer than the committed permissions.
func TestLocalPermissionsAreAllowedWithoutLeader(t *testing.T) {
	t.Run("it never got the revocation", func(t *testing.T) {
		s := newRunBuilder(t)
		manages(s)
		s.forgetCommits(uint64(s.LogIndex))
		s.manage(selfRequest, "token t", http.StatusOK)
		assert.Empty(t, findings(t, s.End(), "permissions"))
	})
	for user, want := range map[string]int{jepsen.Root: 0, jepsen.Worker: 1} {
		t.Run("its log may have a change by "+user, func(t *testing.T) {
			s := newRunBuilder(t)
			manages(s)
			s.Run.Management = append(s.Run.Management, jepsen.Operation{
				Op:      jepsen.DeleteAccess,
				Key:     "/enable",
				User:    user,
				Member:  at1,
				Call:    s.Now,
				Return:  s.Now,
				Outcome: jepsen.Unknown,
			})
			s.manage(selfRequest, "", http.StatusOK)
			assert.Len(t, findings(t, s.End(), "permissions"), want)
		})
	}
}
