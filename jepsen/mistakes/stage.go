package mistakes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/process"
)

// wordsTime is how long a member may take to print a message.
const wordsTime = 30 * time.Second

// stage runs the steps of a scenario. After the first step that fails the others do nothing.
type stage struct {
	ctx     context.Context
	program process.Program
	dir     string

	members []*process.Member
	acked   int
	lost    []string
	said    []string
	err     error
}

// step calls f unless something has failed.
func (s *stage) step(f func() error) {
	if s.err == nil {
		s.err = f()
	}
}

// member creates a member with a name, addresses and a directory.
func (s *stage) member(name string, args ...string) *process.Member {
	m, err := process.New(s.program, s.dir, name)
	if err != nil {
		s.step(func() error { return err })
		return &process.Member{Name: name}
	}
	m.Extra = args
	s.members = append(s.members, m)
	return m
}

// listOf returns the flag that makes these members a cluster.
func listOf(members ...*process.Member) []string {
	var list []string
	for _, m := range members {
		list = append(list, m.Name+"="+m.PeerURL)
	}
	return []string{"--initial-cluster", strings.Join(list, ",")}
}

// these returns its arguments as a list.
func these(members ...*process.Member) []*process.Member { return members }

// trio starts a cluster of three.
func (s *stage) trio() (n1, n2, n3 *process.Member) {
	n1, n2, n3 = s.member("n1"), s.member("n2"), s.member("n3")
	for _, m := range these(n1, n2, n3) {
		m.Extra = listOf(n1, n2, n3)
	}
	s.start(n1, n2, n3)
	s.ready(n1, n2, n3)
	return n1, n2, n3
}

func (s *stage) start(members ...*process.Member) {
	for _, m := range members {
		s.step(m.Start)
	}
}

func (s *stage) ready(members ...*process.Member) {
	for _, m := range members {
		s.step(func() error { return m.WaitReady(s.ctx) })
	}
}

// votes waits until a member is a voter at its own address.
func (s *stage) votes(m *process.Member) {
	type server struct {
		Address string
		Voter   bool
	}
	s.step(func() error {
		for {
			var configuration struct{ Servers []server }
			body, _, err := process.Fetch(s.ctx, m.ClientURL+"/v1/operator/raft/configuration")
			if err == nil {
				err = json.Unmarshal(body, &configuration)
			}
			if slices.Contains(configuration.Servers, server{strings.TrimPrefix(m.PeerURL, "http://"), true}) {
				return nil
			}
			if s.ctx.Err() != nil {
				return fmt.Errorf("wait until %s votes: %w: %s", m.Name, errors.Join(err, s.ctx.Err()), body)
			}
			time.Sleep(writePause)
		}
	})
}

// listens waits until other members can connect to a member.
func (s *stage) listens(m *process.Member) {
	s.step(func() error {
		for {
			c, err := net.Dial("tcp", strings.TrimPrefix(m.PeerURL, "http://"))
			if err == nil {
				return c.Close()
			}
			if s.ctx.Err() != nil || !m.Running() {
				return fmt.Errorf("wait until %s listens: %w; its last output:\n%s", m.Name, err, m.LogTail())
			}
			time.Sleep(writePause)
		}
	})
}

func (s *stage) stop(members ...*process.Member) {
	for _, m := range members {
		s.step(m.Stop)
	}
}

// restart stops and starts members, for higher terms.
func (s *stage) restart(members ...*process.Member) {
	s.stop(members...)
	s.start(members...)
	s.ready(members...)
}

// killLeader kills the leader among the members and returns it.
func (s *stage) killLeader(members []*process.Member) *process.Member {
	leader := members[0]
	s.step(func() (err error) {
		if leader, err = (&process.Cluster{Members: members}).Leader(s.ctx); err != nil {
			return err
		}
		return leader.Kill()
	})
	return leader
}

func (s *stage) write(k *keys, m *process.Member, count int) {
	s.step(func() error {
		s.acked += count
		return k.write(s.ctx, m, count)
	})
}

// compare reads every acknowledged key from each member.
func (s *stage) compare(k *keys, members ...*process.Member) {
	for _, m := range members {
		s.step(func() error {
			lost, err := k.missing(s.ctx, m)
			if len(lost) > 0 {
				s.lost = append(s.lost, lost...)
				err = fmt.Errorf("%s lacks %d of %d acknowledged keys, %s among them", m.Name, len(lost), len(k.acked), lost[0])
			}
			return err
		})
	}
}

// refused waits until a member that must not start ends, and checks its message.
func (s *stage) refused(m *process.Member, words ...string) {
	s.step(func() error {
		code, _, err := m.Wait(s.ctx)
		if err == nil && code != 1 {
			err = fmt.Errorf("%s should have failed to start with exit code 1, but exited with %d: %s", m.Name, code, m.LogTail())
		}
		return err
	})
	s.says(these(m), words...)
}

// says waits until one of the members has printed a line with all words.
func (s *stage) says(members []*process.Member, words ...string) {
	s.step(func() error {
		for deadline := time.Now().Add(wordsTime); ; time.Sleep(writePause) {
			for _, m := range members {
				if line, err := lineWith(m, words); line != "" || err != nil {
					s.recordLine(m, line)
					return err
				}
			}
			silent := !slices.ContainsFunc(members, (*process.Member).Running)
			if silent || time.Now().After(deadline) || s.ctx.Err() != nil {
				return fmt.Errorf("no log contains %q; see %s", words, members[0].LogFile)
			}
		}
	})
}

// lineWith returns the first line of a member with all words, "" if there is none.
func lineWith(m *process.Member, words []string) (string, error) {
	log, err := os.ReadFile(m.LogFile)
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(log)) {
		if hasAll(line, words) {
			return line, nil
		}
	}
	return "", nil
}

func hasAll(line string, words []string) bool {
	return !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) })
}

// recordLine keeps a line for the report. It keeps only one of several equal lines.
func (s *stage) recordLine(m *process.Member, line string) {
	line = strings.TrimSpace(process.Messages(line))
	line = strings.ReplaceAll(line, m.DataDir, filepath.Base(m.DataDir))
	if shape := shapeOf(line); !slices.ContainsFunc(s.said, func(l string) bool { return shapeOf(l) == shape }) {
		s.said = append(s.said, line)
	}
}

// shapeOf returns a line without names and numbers.
func shapeOf(line string) string { return varying.ReplaceAllString(line, "#") }

var varying = regexp.MustCompile(`\b([0-9a-f]*[0-9][0-9a-f]*|n\d)\b`)

// move renames a data directory, like moving a disk.
func (s *stage) move(from, to string) {
	s.step(func() error { return os.Rename(from, to) })
}

// copyDir copies a data directory.
func (s *stage) copyDir(from, to string) {
	s.step(func() error { return os.CopyFS(to, os.DirFS(from)) })
}

// clear ends all processes.
func (s *stage) clear() error {
	var all error
	for _, m := range s.members {
		if err := m.Kill(); err != nil && !errors.Is(err, process.ErrNotRunning) {
			all = errors.Join(all, err)
		}
	}
	return all
}
