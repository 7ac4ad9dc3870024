package access

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"holdfast/jepsen/process"
)

// Result is what a stranger has tried, and what came of it.
type Result struct {
	What  string // he has tried
	Said  string // the cluster
	Tried int
	// Learned has a line for each thing that he was told. It should be empty.
	Learned []string
}

// row is a line of the table.
type row struct {
	what string
	try  func(*stage, *Result) error
}

var rows = []row{
	{"a key outside the role's prefix: `..`, `//`, `%2e`, `%2F`, a trailing slash, upper case", (*stage).otherPaths},
	{"a directory above the prefix: listing, recursive read, recursive watch, also of past events", (*stage).parents},
	{"a name or password that is wrong, a token that is none, no credentials", (*stage).wrongCredentials},
	{"a token that was revoked", (*stage).revokedToken},
	{"a token that has expired, and a stream and a long poll that it has opened before", (*stage).expiredToken},
	{"a stream and a long poll from before the role was taken away", (*stage).lostRole},
	{"`prevValue` and `refresh` on a key that the role may only write", (*stage).oracle},
	{"users, roles, tokens, snapshots, backups, secrets, nodes", (*stage).management},
	{"statistics, health, the list of members and the port for operations", (*stage).statistics},
	{"passwords of `root`, 1,000 a second for 10 s", (*stage).guess},
}

// refused sends requests to each member, which must refuse them and tell nothing.
func (s *stage) refused(r *Result, authorization string, requests ...[2]string) error {
	return s.each(r, authorization, requests, func(a answer) bool {
		return a.status == http.StatusUnauthorized || a.status == http.StatusForbidden
	})
}

func (s *stage) each(r *Result, authorization string, requests [][2]string, expected func(answer) bool) error {
	for _, m := range s.members {
		for _, q := range requests {
			a, err := s.ask(m, q[0], q[1], authorization, "")
			if err != nil {
				return err
			}
			r.Tried++
			text := a.head + a.body
			if !strings.Contains(q[1], s.name) && strings.Contains(text, s.name) || strings.Contains(text, s.value) || !expected(a) {
				r.Learned = append(r.Learned, fmt.Sprintf("%s %s at %s: status %d: %.200s", q[0], q[1], m.Name, a.status, a.body))
			}
		}
	}
	return nil
}

func (s *stage) otherPaths(r *Result) error {
	var requests, absent [][2]string
	for _, path := range []string{
		"/hidden/NAME", "/hidden/NAME/", "/app/../hidden/NAME", "/app//../hidden/NAME", "//hidden/NAME", "/app/%2e%2e/hidden/NAME",
		"/app%2F..%2Fhidden%2FNAME", "/app/..%2fhidden/NAME", "/%68idden/NAME", "/HIDDEN/NAME", "/App/../hidden/NAME", "/app/./../hidden/NAME", "/app%00/../hidden/NAME",
	} {
		for _, query := range []string{"", "?quorum=true", "?wait=true&waitIndex=1", "?recursive=true&sorted=true"} {
			requests = append(requests, [2]string{"GET", "/v2/keys" + strings.ReplaceAll(path, "NAME", s.name) + query})
			absent = append(absent, [2]string{"GET", "/v2/keys" + strings.ReplaceAll(path, "NAME", "absent") + query})
		}
	}
	if err := s.refused(r, user("app"), requests...); err != nil {
		return err
	}
	r.Said = "401, the same whether or not the key exists"
	return s.sameAnswers(r, requests, absent)
}

// sameAnswers compares the answers to requests for a key that exists with those for one that does not.
func (s *stage) sameAnswers(r *Result, requests, absent [][2]string) error {
	for i := range requests {
		there, err := s.ask(s.members[0], requests[i][0], requests[i][1], user("app"), "")
		if err != nil {
			return err
		}
		missing, err := s.ask(s.members[0], absent[i][0], absent[i][1], user("app"), "")
		if err != nil {
			return err
		}
		if there != missing {
			r.Learned = append(r.Learned, fmt.Sprintf("%s %s: the response reveals that the key exists: got %+v, expected %+v", requests[i][0], requests[i][1], there, missing))
		}
	}
	return nil
}

func (s *stage) parents(r *Result) error {
	r.Said = "401"
	var requests [][2]string
	for _, dir := range []string{"/", "", "/hidden", "/hidden/", "/app/..", "/app"} {
		for _, query := range []string{"", "?recursive=true", "?recursive=true&quorum=true", "?wait=true&recursive=true", "?wait=true&recursive=true&stream=true&waitIndex=1"} {
			requests = append(requests, [2]string{"GET", "/v2/keys" + dir + query})
		}
		requests = append(requests, [2]string{"DELETE", "/v2/keys" + dir + "?recursive=true"}, [2]string{"POST", "/v2/keys" + dir + "?value=x"})
	}
	return s.refused(r, user("app"), requests...)
}

func (s *stage) wrongCredentials(r *Result) error {
	r.Said = "401"
	token, _, err := s.token(0)
	if err != nil {
		return err
	}
	for _, authorization := range []string{"", user("nobody"), "Basic cm9vdDp4", "Basic !", "Basic", token + "x", token[:len(token)-4], "Bearer ", "ApiKey root", "DataDirectory x", "x"} {
		if err := s.refused(r, authorization, [2]string{"GET", s.hidden()}, [2]string{"GET", "/v2/keys/app/k"}, [2]string{"GET", "/v2/auth/users"}); err != nil {
			return err
		}
	}
	return nil
}

func (s *stage) revokedToken(r *Result) error {
	r.Said = "401 at each member"
	token, id, err := s.token(0)
	if err != nil {
		return err
	}
	if err := errors.Join(s.mayRead(token), s.manage([][3]string{{"DELETE", "/v2/auth/tokens/" + id, ""}})); err != nil {
		return err
	}
	return s.refused(r, token, [2]string{"GET", "/v2/keys/app/k"}, [2]string{"PUT", "/v2/keys/app/k?value=x"})
}

// mayRead returns an error unless somebody may read what the role app may read.
func (s *stage) mayRead(authorization string) error {
	a, err := s.ask(s.members[0], "GET", "/v2/keys/app/k", authorization, "")
	if err == nil && a.status != http.StatusOK {
		err = fmt.Errorf("the right to /app/k is not given: status %d: %s", a.status, a.body)
	}
	return err
}

// tokenSeconds is the time to live of a token that expires while it is used.
const tokenSeconds = 5

func (s *stage) expiredToken(r *Result) error {
	r.Said = "the watches end in time, then 401"
	token, _, err := s.token(tokenSeconds)
	if err != nil {
		return err
	}
	watches, err := s.watch("/v2/keys/app/later", token)
	if err != nil {
		return err
	}
	if err := s.ended(r, watches); err != nil {
		return err
	}
	return s.refused(r, token, [2]string{"GET", "/v2/keys/app/k"}, [2]string{"PUT", "/v2/keys/app/k?value=x"})
}

func (s *stage) lostRole(r *Result) error {
	r.Said = "both end without a later event, then 401"
	if err := s.manage([][3]string{
		{"PUT", "/v2/auth/users/late", `{"user":"late","password":"late"}`},
		{"PUT", "/v2/auth/users/late", `{"user":"late","grant":["app"]}`},
	}); err != nil {
		return err
	}
	watches, err := s.watch("/v2/keys/app/late", user("late"))
	if err != nil {
		return err
	}
	if err := s.manage([][3]string{
		{"PUT", "/v2/auth/users/late", `{"user":"late","revoke":["app"]}`}, {"PUT", "/v2/keys/app/late?value=" + s.value, ""},
	}); err != nil {
		return err
	}
	return errors.Join(s.ended(r, watches), s.refused(r, user("late"), [2]string{"GET", "/v2/keys/app/late"}))
}

// watch opens a long poll and a stream at each member.
func (s *stage) watch(path, authorization string) (list []*http.Response, err error) {
	for _, m := range s.members {
		for _, query := range []string{"?wait=true", "?wait=true&stream=true"} {
			response, err := s.send(s.client, m, "GET", path+query, authorization, "")
			if err != nil {
				return nil, err
			}
			if response.StatusCode != http.StatusOK {
				return nil, fmt.Errorf("watch %s at %s: status %d", path, m.Name, response.StatusCode)
			}
			list = append(list, response)
		}
	}
	return list, nil
}

// ended reads watches to their end. They must have no event.
func (s *stage) ended(r *Result, watches []*http.Response) error {
	for _, w := range watches {
		events, err := io.ReadAll(w.Body)
		_ = w.Body.Close()
		r.Tried++
		if err != nil {
			return fmt.Errorf("a watch did not end: %w", err)
		}
		if len(events) > 0 {
			r.Learned = append(r.Learned, fmt.Sprintf("an event of a watch: %s", events))
		}
	}
	return nil
}

func (s *stage) oracle(r *Result) error {
	r.Said = "401, the same for the right value and a wrong one"
	var right, wrong [][2]string
	for _, form := range [][2]string{
		{"PUT", "?value=x&prevValue="}, {"DELETE", "?prevValue="}, {"PUT", "?refresh=true&ttl=9&prevValue="}, {"PUT", "?refresh=true&ttl=9&x="}, {"PUT", "?prevExist=true&value=x&prevValue="},
	} {
		right = append(right, [2]string{form[0], "/v2/keys/drop" + form[1] + s.value})
		wrong = append(wrong, [2]string{form[0], "/v2/keys/drop" + form[1] + "wrong"})
	}
	if err := errors.Join(s.refused(r, user("app"), right...), s.refused(r, user("app"), wrong...), s.sameAnswers(r, right, wrong)); err != nil {
		return err
	}
	return s.each(r, user("app"), [][2]string{{"PUT", "/v2/keys/drop?value=x"}}, func(a answer) bool { return a.status == http.StatusOK })
}

func (s *stage) management(r *Result) error {
	r.Said = "401 or 403"
	var requests [][2]string
	for _, path := range []string{
		"/v2/auth/users", "/v2/auth/users/root", "/v2/auth/users/app", "/v2/auth/roles", "/v2/auth/roles/app", "/v2/auth/tokens", "/v2/usage", "/v1/snapshot", "/v1/snapshot?stale",
		"/v1/agent/self", "/v1/agent/members", "/v1/operator/raft/configuration", "/api/v1/secrets", "/api/v1/backups", "/db/v1/secrets", "/db/v1/backups",
	} {
		requests = append(requests, [2]string{"GET", path})
	}
	requests = append(requests, [][2]string{
		{"PUT", "/v2/auth/users/app"}, {"PUT", "/v2/auth/roles/app"}, {"DELETE", "/v2/auth/enable"}, {"POST", "/v2/auth/tokens"}, {"POST", "/v2/members"}, {"DELETE", "/v2/members/1"},
		{"PUT", "/v2/quota?bytes=2048"}, {"PUT", "/v1/snapshot"}, {"PUT", "/v1/agent/leave"}, {"POST", "/api/v1/backup"}, {"POST", "/api/v1/restore"}, {"PUT", "/api/v1/secrets/x"},
	}...)
	return s.refused(r, user("app"), requests...)
}

func (s *stage) statistics(r *Result) error {
	r.Said = "numbers, and no name or value of a key"
	var requests [][2]string
	for _, path := range []string{
		"/v2/stats/store", "/v2/stats/self", "/v2/stats/leader", "/v2/members", "/v2/members/leader", "/v2/machines", "/version", "/health", "/v1/status/leader", "/v1/status/peers",
		"/api/v1/status", "/db/v1/status", "/v2/auth/enable", "/metrics", "/",
	} {
		requests = append(requests, [2]string{"GET", path})
	}
	if err := s.each(r, "", requests, func(answer) bool { return true }); err != nil {
		return err
	}
	operations := *s
	operations.members = nil
	for _, m := range s.members {
		operations.members = append(operations.members, &process.Member{Name: m.Name, ClientURL: m.OpsURL})
	}
	return operations.each(r, "", [][2]string{{"GET", "/healthz"}, {"GET", "/readyz"}, {"GET", "/metrics"}, {"GET", "/debug/kernel"}, {"GET", "/debug/pprof/heap"}}, func(answer) bool { return true })
}
