package jepsen

import (
	"net/http"
	"slices"
	"testing"

	"holdfast/kernel/access"

	"github.com/stretchr/testify/assert"
)

const selfRequest = "GET /v1/agent/self"

// manage adds a management request to n1 that returned the given status.
func (s *runBuilder) manage(request, user string, status int) {
	o := Operation{
		Process: 4,
		Op:      Manage,
		Key:     request,
		User:    user,
		Member:  at1,
		Call:    s.now,
		Return:  s.now + ms,
		Outcome: Fail,
		Status:  status,
	}
	switch status {
	case http.StatusOK:
		o.Outcome = OK
		o.Status = 0
	case http.StatusUnauthorized, http.StatusForbidden:
		o.ErrorCode = codeUnauthorized
	}
	s.now += 10 * ms
	s.r.Management = append(s.r.Management, o)
}

// forgetCommits removes n1's commits starting at a log index, as if n1 had been partitioned.
func (s *runBuilder) forgetCommits(from uint64) {
	s.r.Commits = slices.DeleteFunc(s.r.Commits, func(k Commit) bool { return k.Member == "n1" && k.LogIndex >= from })
}

// manages builds a run with management requests before and after authentication is enabled, and with a root token that
// is revoked.
func manages(s *runBuilder) {
	s.manage(selfRequest, "", http.StatusOK)
	s.prepare()
	s.requestChange(Operation{Op: PostAccess, Key: "/tokens", Arg: `{"role":"root"}`},
		s.k.Access().WithToken(access.Token{ID: "t", Hash: "h", Role: Root}, 0))
	s.manage(selfRequest, "token t", http.StatusOK)
	s.r.History[s.restore(s.archive())].User = "token t"
	s.requestChange(Operation{Op: DeleteAccess, Key: "/tokens/t"}, s.k.Access().WithoutToken("t"))
	s.manage(selfRequest, "token t", http.StatusForbidden)
	s.manage(selfRequest, "", http.StatusServiceUnavailable)
	s.manage(selfRequest, Root, http.StatusServiceUnavailable)
	s.manage(selfRequest, Root, http.StatusOK)
	s.manage(statusRequest, worker, http.StatusOK)
	s.manage(statusRequest, "", http.StatusUnauthorized)
	s.manage(healthRequest, "", http.StatusOK)
}

func TestManagementPermissionsAreChecked(t *testing.T) {
	request := func(request, user string, status int) func(*runBuilder) {
		return func(s *runBuilder) { s.manage(request, user, status) }
	}
	requireDetects(t, "permissions", manages, []corruption{
		{name: "a guest", describe: request(selfRequest, "", http.StatusOK), want: "was served"},
		{name: "a wrong password", describe: request(selfRequest, wrongPasswordUser, http.StatusOK), want: "was served"},
		{name: "a user without the role root", describe: request(selfRequest, worker, http.StatusOK), want: "was served"},
		{name: "a revoked token", describe: request(selfRequest, "token t", http.StatusOK), want: "was served"},
		{
			name:     "an invalid request reaches its handler",
			describe: request("DELETE /v2/members/1", "", http.StatusNotFound),
			want:     "was served",
		},
		{name: "the status without credentials", describe: request(statusRequest, "", http.StatusOK), want: "was served"},
		{name: "root is denied", describe: request(selfRequest, Root, http.StatusForbidden), want: "was denied"},
		{name: "a user is denied the status", describe: request(statusRequest, worker, http.StatusForbidden), want: "was denied"},
		{name: "the health check is denied", describe: request(healthRequest, "", http.StatusUnauthorized), want: "was denied"},
		{name: "a joining member", describe: func(s *runBuilder) {
			s.forgetCommits(0)
			s.r.Joined = append(s.r.Joined, Joined{Member: "n1", At: s.now})
			s.manage(selfRequest, "", http.StatusOK)
		}, want: "was served"},
		{name: "a member that restarts from an old snapshot", describe: func(s *runBuilder) {
			s.r.Commits = append(s.r.Commits, Commit{Member: "n1", Life: 2, At: s.now, LogIndex: 1, Restored: true})
			s.manage(selfRequest, "", http.StatusOK)
		}, want: "was served"},
		{name: "a snapshot that its own permissions forbid", describe: func(s *runBuilder) {
			s.r.History = append(s.r.History, Operation{
				Op:          StaleSave,
				Key:         "/",
				Member:      at1,
				Outcome:     Fail,
				SavedAccess: s.k.Access(),
			})
		}, want: "whose own users"},
		{name: "a restore with a revoked token", describe: func(s *runBuilder) {
			o := &s.r.History[s.restore(s.archive())]
			o.User = "token t"
			o.Call = 0
			o.Outcome = Unknown
		}, want: "took effect"},
		{name: "a change of roles by a guest", describe: func(s *runBuilder) {
			s.allow(true)
			o := &s.r.Management[len(s.r.Management)-1]
			o.User = ""
			o.Outcome = Unknown
		}, want: "no authorized client requested this change"},
	})
}

// A member without a leader may use its local permissions, which can be older or newer than the committed permissions.
func TestLocalPermissionsAreAllowedWithoutLeader(t *testing.T) {
	t.Run("it never got the revocation", func(t *testing.T) {
		s := newRunBuilder(t)
		manages(s)
		s.forgetCommits(uint64(s.log))
		s.manage(selfRequest, "token t", http.StatusOK)
		assert.Empty(t, findings(t, s.end(), "permissions"))
	})
	for user, want := range map[string]int{Root: 0, worker: 1} {
		t.Run("its log may have a change by "+user, func(t *testing.T) {
			s := newRunBuilder(t)
			manages(s)
			s.r.Management = append(s.r.Management, Operation{
				Op:      DeleteAccess,
				Key:     "/enable",
				User:    user,
				Member:  at1,
				Call:    s.now,
				Return:  s.now,
				Outcome: Unknown,
			})
			s.manage(selfRequest, "", http.StatusOK)
			assert.Len(t, findings(t, s.end(), "permissions"), want)
		})
	}
}
