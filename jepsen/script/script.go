package script

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"
	"sync"
	"time"

	"holdfast/jepsen/process"

	"github.com/rogpeppe/go-internal/testscript"
)

// timeout bounds every wait. It is generous because an election can be slow on an overloaded machine.
const timeout = time.Minute

// Cmds is the type of [testscript.Params.Cmds].
type Cmds = map[string]func(ts *testscript.TestScript, neg bool, args []string)

// WithVerbs returns p with the verbs of this package added to its commands. Verbs that run holdfast look it up in
// the script's PATH.
func WithVerbs(p testscript.Params) testscript.Params {
	cmds := Cmds{}
	for name := range verbs() {
		cmds[name] = func(ts *testscript.TestScript, neg bool, args []string) {
			ts.Value(stateKey{}).(*state).dispatch(ts, neg, append([]string{name}, args...))
		}
	}
	maps.Copy(cmds, p.Cmds)
	setup := p.Setup
	p.Cmds = cmds
	p.RequireExplicitExec = true
	p.Setup = func(env *testscript.Env) error {
		s := &state{verbs: verbs(), nodes: map[string]*process.Node{}, keySets: map[string]*keySet{}}
		s.ctx, s.cancel = context.WithCancel(context.Background())
		env.Values[stateKey{}] = s
		env.Defer(func() { s.close(env.T()) })
		if setup == nil {
			return nil
		}
		return setup(env)
	}
	return p
}

// A verb returns an error if its check fails. It aborts the script if it is used incorrectly, so that a negated or
// retried verb cannot hide a typo.
type verb struct {
	minArgs int
	run     func(s *state, args []string) error
}

func verbs() map[string]verb {
	return map[string]verb{
		"node":      {minArgs: 1, run: (*state).declare},
		"start":     {minArgs: 1, run: (*state).start},
		"cluster":   {minArgs: 1, run: (*state).cluster},
		"ready":     {minArgs: 1, run: (*state).ready},
		"terminate": {minArgs: 0, run: (*state).terminate},
		"crash":     {minArgs: 1, run: (*state).crash},
		"interrupt": {minArgs: 1, run: (*state).interrupt},
		"exited":    {minArgs: 2, run: (*state).exited},
		"on":        {minArgs: 2, run: (*state).on},

		"http":   {minArgs: 3, run: (*state).http},
		"drain":  {minArgs: 0, run: (*state).drain},
		"write":  {minArgs: 3, run: (*state).write},
		"verify": {minArgs: 2, run: (*state).verify},
		"load":   {minArgs: 2, run: (*state).load},

		"cat":    {minArgs: 1, run: (*state).cat},
		"damage": {minArgs: 3, run: (*state).damage},
		"search": {minArgs: 1, run: (*state).search},

		"exits":  {minArgs: 2, run: (*state).exits},
		"expect": {minArgs: 2, run: (*state).expect},
		"retry":  {minArgs: 1, run: (*state).retry},
		"await":  {minArgs: 2, run: (*state).await},
		"try":    {minArgs: 1, run: (*state).try},
		"run":    {minArgs: 1, run: (*state).runFile},
		"repeat": {minArgs: 2, run: (*state).repeat},
		"break":  {minArgs: 1, run: (*state).breakIf},
	}
}

type stateKey struct{}

type state struct {
	ts     *testscript.TestScript
	verbs  map[string]verb
	ctx    context.Context // canceled at the end of the script
	cancel context.CancelFunc

	stdout, stderr string // output of the last command
	published      bool   // the output has already been passed to testscript

	subnet     string // first three octets of the nodes' addresses
	nodes      map[string]*process.Node
	keySets    map[string]*keySet
	compressed int // number of compressed responses saved

	background sync.WaitGroup
	pending    []func() (string, error) // functions that finish the background requests
}

// dispatch runs one line of the script.
func (s *state) dispatch(ts *testscript.TestScript, neg bool, words []string) {
	s.ts = ts
	err := s.call(words)
	if neg && err != nil && !s.published {
		s.stderr += err.Error() + "\n"
	}
	if !s.published {
		_, outErr := io.WriteString(ts.Stdout(), s.stdout)
		_, errErr := io.WriteString(ts.Stderr(), s.stderr)
		ts.Check(errors.Join(outErr, errErr))
	}
	switch {
	case neg && err == nil:
		ts.Fatalf("unexpected success")
	case !neg && err != nil:
		ts.Fatalf("%v", err)
	}
}

// call runs a verb or a program.
func (s *state) call(words []string) error {
	s.stdout = ""
	s.stderr = ""
	s.published = false
	v, ok := s.verbs[words[0]]
	if !ok {
		err := s.ts.Exec(words[0], words[1:]...)
		s.stdout = s.ts.ReadFile("stdout")
		s.stderr = s.ts.ReadFile("stderr")
		s.published = true
		return err
	}
	if len(words) <= v.minArgs {
		s.ts.Fatalf("%s: too few arguments; see the documentation of jepsen/script", words[0])
	}
	return v.run(s, words[1:])
}

// number parses an integer, and aborts the script if it is invalid.
func (s *state) number(arg string) int {
	n, err := strconv.Atoi(arg)
	s.ts.Check(err)
	return n
}

// close stops everything that the script started. If the script failed, it shows the end of each node's log.
func (s *state) close(t testscript.T) {
	s.cancel()
	s.background.Wait()
	result, ok := t.(interface{ Failed() bool })
	for name, n := range s.nodes {
		_ = n.Kill() // fails only if the node is not running
		if ok && result.Failed() {
			t.Log(fmt.Sprintf("end of %s.log:\n%s", name, n.LogTail()))
		}
	}
}
