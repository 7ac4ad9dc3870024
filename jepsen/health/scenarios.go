package health

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
)

// serves says that a node is ready, and that "holdfast status" ends with exit code 0.
const serves = true

// lostMembers starts nodes without a cluster and a cluster of three, and kills one member after the other.
func lostMembers(s *stage) error {
	const member = `member n\d \(\S+\)`
	n1, n2, n3, idle, client := s.member("n1"), s.member("n2"), s.member("n3"), s.member("idle"), s.member("client")
	s.static(n1, n2, n3)
	idle.Extra, client.Extra = []string{"--server"}, []string{"--client"}
	s.start(n1, n2, n3, idle, client)
	s.sees("unknown", !serves, "a server has not joined a cluster", "not part of a cluster; see docs/consul.md", idle)
	s.sees("unknown", !serves, "a client agent knows no server", "no known servers; run 'holdfast join ADDRESS' .*", client)
	s.sees("healthy", serves, "all members run", "all 3 voters are reachable and up to date", n1, n2, n3)
	s.run(client, "join", strings.TrimPrefix(n1.PeerURL, "http://"))
	s.sees("healthy", serves, "a client agent has joined", "all 3 voters are reachable and up to date", client)
	s.kill(n3)
	s.sees("degraded", serves, "one of three members is killed", member+" has not responded for \\d+ s", n1, n2, client)
	s.kill(n2)
	s.sees("unhealthy", !serves, "two of three members are killed",
		"no leader for \\d+ s: a quorum requires 2 of 3 voters; no response from "+member+" and "+member, n1, client)
	s.start(n2, n3)
	s.sees("healthy", serves, "they are started again", "all 3 voters are reachable and up to date", n1, n2, n3, client)
	return s.err
}

// maxWorlds is how often oldDirectory tries to get equal terms.
const maxWorlds = 20

// oldDirectory gives two members different states. Their directories are copied, and both go on to write.
// Then the copies are started, and they write something else. At the end one member has its directory of
// before, and the other one the copy. Their logs have the same indices and terms, so raft sees no
// difference.
func oldDirectory(s *stage) error {
	a, b := s.member("a"), s.member("b")
	s.static(a, b)
	s.world(a, b, "")
	for _, m := range []*process.Member{a, b} {
		s.step(func() error { return os.Rename(m.DataDir, m.DataDir+".old") })
	}
	// An election may take more than one term. Every history is kept, until one has the term of another.
	kept := func(term float64) string { return fmt.Sprintf("%s.%v", a.DataDir, term) }
	seen := map[float64]bool{}
	term := s.oldWorld(a, b, "0")
	for i := 1; s.err == nil && !seen[term]; i++ {
		if i == maxWorlds {
			s.err = fmt.Errorf("none of %d histories ended in the term of another", i)
		}
		seen[term] = true
		s.step(func() error { return os.Rename(a.DataDir, kept(term)) })
		term = s.oldWorld(a, b, strconv.Itoa(i))
	}
	s.step(func() error { return errors.Join(os.RemoveAll(a.DataDir), os.Rename(kept(term), a.DataDir)) })
	s.start(a, b)
	s.sees("error", !serves, "one of two members got an old copy of its directory, and the other did not",
		`state mismatch between this member \(\w\) and member \w \(\S+\) for \d+ s \(log index \d+\); a majority of members do not agree on the state; see docs/troubleshooting.md`, a, b)
	return s.err
}

// oldWorld starts the members on their old directories: see world.
func (s *stage) oldWorld(a, b *process.Member, value string) (term float64) {
	for _, m := range []*process.Member{a, b} {
		s.step(func() error {
			return errors.Join(os.RemoveAll(m.DataDir), os.CopyFS(m.DataDir, os.DirFS(m.DataDir+".old")))
		})
	}
	return s.world(a, b, value)
}

// world starts the members, writes a value, and stops them. It returns the term of the write.
func (s *stage) world(a, b *process.Member, value string) (term float64) {
	s.start(a, b)
	s.step(func() error { return errors.Join(a.WaitReady(s.ctx), b.WaitReady(s.ctx)) })
	s.step(func() error {
		c := &jepsen.Client{Endpoint: a.ClientURL, Timeout: limit, Now: func() int64 { return 0 }}
		defer c.Close()
		o := c.Do(s.ctx, jepsen.Operation{Op: jepsen.Write, Key: "/k", Arg: value})
		if o.Outcome != jepsen.OK {
			return fmt.Errorf("write to %s: %s", a.Name, o.Error)
		}
		return nil
	})
	s.step(func() (err error) {
		term, err = s.term(a)
		return err
	})
	s.step(func() error { return errors.Join(a.Stop(), b.Stop()) })
	return term
}
