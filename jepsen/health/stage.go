package health

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"holdfast/jepsen/process"
)

// stage is a scenario in progress. After an error its steps do nothing.
type stage struct {
	ctx     context.Context
	cfg     *Config
	members []*process.Member
	seen    []Seen
	err     error
}

func (s *stage) step(do func() error) {
	if s.err == nil {
		s.err = do()
	}
}

// member places a node. It is not started.
func (s *stage) member(name string) *process.Member {
	m := &process.Member{}
	s.step(func() (err error) {
		if err = os.MkdirAll(s.cfg.Dir, 0o755); err == nil {
			m, err = process.New(s.cfg.Program, s.cfg.Dir, name)
		}
		return err
	})
	s.members = append(s.members, m)
	return m
}

// static makes nodes the members of a new cluster.
func (s *stage) static(members ...*process.Member) {
	var list []string
	for _, m := range members {
		list = append(list, m.Name+"="+m.PeerURL)
	}
	for _, m := range members {
		m.Extra = []string{"--initial-cluster", strings.Join(list, ",")}
	}
}

func (s *stage) start(members ...*process.Member) {
	for _, m := range members {
		s.step(m.Start)
	}
}

func (s *stage) kill(m *process.Member) { s.step(m.Kill) }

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

// run runs a command that asks a node, until it succeeds.
func (s *stage) run(m *process.Member, args ...string) {
	s.step(func() error {
		return s.until(func() error {
			_, errOut, code, err := s.holdfast(m, args...)
			if code != 0 {
				err = fmt.Errorf("holdfast %s: exit code %d: %s", args[0], code, errOut)
			}
			return err
		})
	})
}

// holdfast runs a command that asks a node.
func (s *stage) holdfast(m *process.Member, args ...string) (out, errOut string, code int, err error) {
	c := exec.CommandContext(s.ctx, s.cfg.Program.Path, args...)
	c.Env = append(os.Environ(), "HOLDFAST_ENDPOINTS="+m.ClientURL)
	var stdout, stderr bytes.Buffer
	c.Stdout, c.Stderr = &stdout, &stderr
	err = c.Run()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = nil
	}
	return stdout.String(), stderr.String(), c.ProcessState.ExitCode(), err
}

// until repeats a check until it passes.
func (s *stage) until(check func() error) error {
	for deadline := time.Now().Add(limit); ; time.Sleep(50 * time.Millisecond) {
		err := check()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) || s.ctx.Err() != nil {
			return fmt.Errorf("not within %v: %w", limit, err)
		}
	}
}

// sees waits until each of the nodes shows a state in all places, with a message that matches.
func (s *stage) sees(state string, serves bool, provoked, message string, nodes ...*process.Member) {
	s.step(func() error {
		begun, said := time.Now(), ""
		for _, m := range nodes {
			if err := s.until(func() (err error) {
				said, err = s.look(m, state, serves, regexp.MustCompile("^"+message+"$"))
				return err
			}); err != nil {
				return fmt.Errorf("%s: %s: %w", provoked, m.Name, err)
			}
		}
		s.seen = append(s.seen, Seen{state, provoked, said})
		fmt.Fprintf(s.cfg.Out, "%-9s %4.1f s  %s: %s\n", state, time.Since(begun).Seconds(), provoked, said)
		return nil
	})
}

// errOther says that an answer came, and is not the expected one.
var errOther = errors.New("not as expected")

// look looks at a node in all places. It returns the message.
func (s *stage) look(m *process.Member, state string, serves bool, message *regexp.Regexp) (string, error) {
	var status struct{ Health, Message string }
	for _, path := range []string{"/api/v1/status", "/db/v1/status"} {
		body, code, err := s.get(m.ClientURL + path)
		if err == nil {
			err = json.Unmarshal([]byte(body), &status)
		}
		if err != nil || code != http.StatusOK || status.Health != state || !message.MatchString(status.Message) {
			return "", fmt.Errorf("%s: expected %s, got %d %s: %w", path, state, code, body, errors.Join(err, errOther))
		}
	}
	ready, code, err := s.get(m.OpsURL + "/readyz")
	reason, refused := strings.CutPrefix(strings.TrimSpace(ready), "not ready: ")
	if err != nil || serves != (code == http.StatusOK && ready == "ready\n") || !serves && (code != http.StatusServiceUnavailable || !refused || !message.MatchString(reason)) {
		return "", fmt.Errorf("/readyz: %d %s: %w", code, ready, errors.Join(err, errOther))
	}
	if alive, code, err := s.get(m.OpsURL + "/healthz"); err != nil || code != http.StatusOK || alive != "ok\n" {
		return "", fmt.Errorf("/healthz: %d %s: %w", code, alive, errors.Join(err, errOther))
	}
	metrics, err := m.Metrics(s.ctx)
	if sum, _ := metrics.Sum("holdfast_health{"); err != nil || sum != 1 || metrics[fmt.Sprintf("holdfast_health{state=%q}", state)] != 1 {
		return "", fmt.Errorf("/metrics: holdfast_health does not report %s: %w", state, errors.Join(err, errOther))
	}
	out, errOut, code, err := s.holdfast(m, "status")
	lines := strings.Split(out, "\n")
	if err != nil || serves != (code == 0) || code > 1 || len(lines) < 2 || lines[0] != state || !message.MatchString(strings.TrimSpace(lines[1])) {
		return "", fmt.Errorf("holdfast status: exit code %d: %s%s: %w", code, out, errOut, errors.Join(err, errOther))
	}
	return status.Message, nil
}

func (s *stage) get(url string) (body string, code int, err error) {
	request, err := http.NewRequestWithContext(s.ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", 0, err
	}
	request.Close = true
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", 0, err
	}
	defer answer.Body.Close()
	content, err := io.ReadAll(answer.Body)
	return string(content), answer.StatusCode, err
}

// term returns raft's term as a node shows it.
func (s *stage) term(m *process.Member) (float64, error) {
	metrics, err := m.Metrics(s.ctx)
	return metrics["holdfast_raft_term"], err
}
