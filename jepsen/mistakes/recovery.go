package mistakes

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"holdfast/jepsen/process"
	"holdfast/wal/faults"
)

// Recoveries returns the scenarios in which the majority of a cluster is lost for good, and the member that is
// left is recovered.
func Recoveries() []Scenario {
	return []Scenario{
		{"two of three disks are lost; the third member runs on until it is recovered", func(s *stage) { majorityLost(s, false) }},
		{"two of three disks are lost; the third member is restarted before it is recovered", func(s *stage) { majorityLost(s, true) }},
		{"the recovery is killed at each of its disk operations, and repeated", killedWhileRecovering},
	}
}

// Messages about a recovery, as in scenario.go.
var (
	majorityLeft    = []string{"the cluster may still have a quorum", "start this member normally"}
	inUse           = []string{"in use by the process with pid", "stop that process"}
	leftBehind      = []string{"permanently removed from the cluster", "run 'holdfast member add'"}
	recoveredBefore = []string{"belongs to another cluster", "stop that cluster first"}
	recovered       = []string{"Recovered. Start the member"}
)

// majorityLost destroys the disks of n1 and n2 and recovers n3. A copy of n1's disk was in a drawer: it comes
// back after the recovery. At the end the cluster has three members again.
func majorityLost(s *stage, restarted bool) {
	n1, n2, n3 := s.trio()
	var k keys
	s.write(&k, n1, 200)
	s.compare(&k, n3) // what only the others had could not be recovered
	s.stop(n3)
	s.recover(n3, majorityLeft)
	s.start(n3)
	s.ready(n3)
	s.kill(n1, n2)
	s.move(n1.DataDir, n1.DataDir+".drawer")
	s.step(func() error { return os.RemoveAll(n2.DataDir) })
	if restarted {
		s.stop(n3)
		s.start(n3)
		s.listens(n3)
	}
	s.saveStale(&k, n3)

	s.recover(n3, inUse)
	s.stop(n3)
	s.recover(n3, recovered)
	s.start(n3)
	s.ready(n3)
	s.compare(&k, n3)
	s.write(&k, n3, 50)

	s.start(n2)
	s.refused(n2, leftBehind...)
	s.move(n1.DataDir+".drawer", n1.DataDir)
	s.recover(n1, recoveredBefore)
	s.start(n1)
	s.says(these(n1), foreign...)
	s.write(&k, n3, 50)
	s.restart(n3)
	s.compare(&k, n3)

	s.stop(n1)
	s.add(n1, n3)
	s.add(n2, n3, n1)
	s.kill(n3)
	s.write(&k, n1, 50)
	s.compare(&k, n1, n2)
}

// add makes m a new member of a running cluster, with an empty disk, and waits until it votes.
func (s *stage) add(m *process.Member, running ...*process.Member) {
	var list []string
	for _, one := range append(running, m) {
		list = append(list, one.Name+"="+one.PeerURL)
	}
	m.Extra = []string{"--initial-cluster", strings.Join(list, ","), "--initial-cluster-state", "existing"}
	s.step(func() error { return os.RemoveAll(m.DataDir) })
	id := ""
	s.step(func() error {
		out, err := s.run(nil, "member", "add", m.Name, m.PeerURL, "--endpoints", running[0].ClientURL)
		if err != nil {
			return fmt.Errorf("add %s: %w: %s", m.Name, err, out)
		}
		_, id, _ = strings.Cut(out, "with ID ")
		id, _, _ = strings.Cut(id, " ")
		return nil
	})
	s.start(m)
	s.ready(m)
	s.step(func() error {
		for {
			out, err := s.run(nil, "member", "promote", id, "--endpoints", running[0].ClientURL)
			if err == nil {
				return nil
			}
			if s.ctx.Err() != nil {
				return fmt.Errorf("wait until %s votes: %w: %s", m.Name, err, out)
			}
			time.Sleep(writePause)
		}
	})
}

// killedWhileRecovering needs a program that is built with the tag "faults".
func killedWhileRecovering(s *stage) {
	n1, n2, n3 := s.trio()
	var k keys
	s.write(&k, n1, 20)
	s.compare(&k, n3)
	s.stop(n1, n2, n3)
	saved := n3.DataDir + ".saved"
	s.move(n3.DataDir, saved)
	for nth := 1; s.err == nil; nth++ {
		s.step(func() error { return os.RemoveAll(n3.DataDir) })
		s.copyDir(saved, n3.DataDir)
		if !s.killRecovery(n3, nth) {
			return
		}
		// If only the last sync was missing, there is nothing left to do.
		s.step(func() error {
			if out, err := s.run(nil, "recover", "--yes", "--data-dir", n3.DataDir); err != nil && !strings.Contains(out, "already a single-member cluster") {
				return fmt.Errorf("recover again after a kill at operation %d: %w: %s", nth, err, out)
			}
			return nil
		})
		s.start(n3)
		s.compare(&k, n3)
		s.stop(n3)
	}
}

// killRecovery kills "holdfast recover" before its nth disk operation. It returns false if there are fewer.
func (s *stage) killRecovery(m *process.Member, nth int) (killed bool) {
	s.step(func() error {
		plan, err := json.Marshal(faults.Plan{Root: m.DataDir, Rules: []faults.Rule{{Nth: nth, Do: faults.Kill}}})
		if err != nil {
			return err
		}
		out, err := s.run([]string{faults.Environment + "=" + string(plan)}, "recover", "--yes", "--data-dir", m.DataDir)
		var exit *exec.ExitError
		killed = errors.As(err, &exit) && !exit.Exited()
		if !killed && (err != nil || nth == 1) {
			return fmt.Errorf("kill a recovery at operation %d: it was not killed (%v); is the program built with the tag faults? %s", nth, err, out)
		}
		return nil
	})
	return killed
}

func (s *stage) kill(members ...*process.Member) {
	for _, m := range members {
		s.step(m.Kill)
	}
}

// recover runs "holdfast recover" on a member's directory. It must print a line with all words.
func (s *stage) recover(m *process.Member, words []string) {
	s.step(func() error {
		out, err := s.run(nil, "recover", "--yes", "--data-dir", m.DataDir)
		for line := range strings.Lines(out) {
			if hasAll(line, words) {
				s.recordLine(m, line)
				return nil
			}
		}
		return fmt.Errorf("recover %s: nothing says %q: %w: %s", m.Name, words, err, out)
	})
}

// saveStale saves a snapshot of a member without a leader, and counts the keys in it.
func (s *stage) saveStale(k *keys, m *process.Member) {
	s.step(func() error {
		file := filepath.Join(s.dir, "stale.snap")
		for {
			out, err := s.run(nil, "snapshot", "save", "--stale", "--endpoints", m.ClientURL, file)
			if err == nil {
				break
			}
			if s.ctx.Err() != nil {
				return fmt.Errorf("save what %s has: %w: %s", m.Name, err, out)
			}
			time.Sleep(writePause)
		}
		out, err := s.run(nil, "snapshot", "inspect", "--json", file)
		if err != nil {
			return fmt.Errorf("inspect what %s has: %w: %s", m.Name, err, out)
		}
		var found struct {
			Holds struct{ Keys struct{ Count int } }
		}
		if err := json.Unmarshal([]byte(out), &found); err != nil {
			return fmt.Errorf("inspect what %s has: %w", m.Name, err)
		}
		if found.Holds.Keys.Count < len(k.acked) {
			return fmt.Errorf("a snapshot of %s without a leader has %d keys, %d were acknowledged", m.Name, found.Holds.Keys.Count, len(k.acked))
		}
		return nil
	})
}

// run runs a command of holdfast to its end and returns its output. An exit code other than 0 is an error.
func (s *stage) run(environment []string, args ...string) (string, error) {
	c := exec.CommandContext(s.ctx, s.program.Path, args...)
	c.Env = append(os.Environ(), environment...)
	out, err := c.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("holdfast %s: %w", args[0], err)
	}
	return string(out), err
}
