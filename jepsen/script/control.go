package script

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"holdfast/jepsen/process"
)

// errBreak unwinds from "break" to the enclosing "run" or "repeat".
var errBreak = errors.New("break outside of a file")

func (s *state) exits(args []string) error {
	want := s.number(args[0])
	err := s.call(args[1:])
	got, ok := exitCode(err)
	if !ok {
		return err
	}
	if got != want {
		return fmt.Errorf("exit code %d, want %d", got, want)
	}
	return nil
}

// exitCode returns the exit code for the result of running a program. It returns false if err is not an exit status.
func exitCode(err error) (int, bool) {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), true
	}
	return 0, err == nil
}

func (s *state) expect(args []string) error {
	count := 0
	if n, ok := strings.CutPrefix(args[0], "-count="); ok && len(args) > 2 {
		count = s.number(n)
		args = args[1:]
	}
	pattern := s.pattern("(?m)" + args[0])
	if err := s.call(args[1:]); err != nil {
		return err
	}
	output := s.stdout
	if s.stderr != "" {
		output += "\n" + s.stderr
	}
	matches := pattern.FindAllStringIndex(output, -1)
	if len(matches) == 0 || count > 0 && len(matches) != count {
		return fmt.Errorf("%d matches for %#q", len(matches), args[0])
	}
	groups := pattern.FindStringSubmatch(output)
	for i, name := range pattern.SubexpNames() {
		if name != "" {
			s.ts.Setenv(name, groups[i])
			matches = nil // the value may be a credential, which must stay out of the test log
		}
	}
	s.stdout = ""
	s.stderr = ""
	s.published = false
	for _, m := range matches {
		start := strings.LastIndexByte(output[:m[0]], '\n') + 1
		rest, _, _ := strings.Cut(output[m[1]:], "\n")
		s.stdout += output[start:m[1]] + rest + "\n"
	}
	return nil
}

// pattern compiles a regular expression, and aborts the script if it is invalid.
func (s *state) pattern(arg string) *regexp.Regexp {
	pattern, err := regexp.Compile(arg)
	s.ts.Check(err)
	return pattern
}

func (s *state) retry(args []string) error {
	const maxPause = 200 * time.Millisecond
	deadline := time.Now().Add(timeout)
	for pause := 10 * time.Millisecond; ; pause = min(pause*3/2, maxPause) {
		err := s.call(args)
		if err == nil || errors.Is(err, process.ErrLost) {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("still failing after %v: %w", timeout, err)
		}
		time.Sleep(pause)
	}
}

func (s *state) await(args []string) error { return s.retry(append([]string{"expect"}, args...)) }

func (s *state) try(args []string) error {
	err := s.call(args)
	if errors.Is(err, process.ErrLost) {
		return err
	}
	exit := ""
	if code, ok := exitCode(err); ok {
		exit = strconv.Itoa(code)
	} else {
		s.stderr = s.stderr + err.Error() + "\n"
		s.published = false
	}
	s.ts.Setenv("EXIT", exit)
	return nil
}

func (s *state) breakIf(args []string) error {
	if s.call(args) == nil {
		return errBreak
	}
	return nil
}

func (s *state) runFile(args []string) error {
	if err := s.interpret(args); !errors.Is(err, errBreak) {
		return err
	}
	return nil
}

func (s *state) repeat(args []string) error {
	for i := range s.number(args[0]) {
		s.ts.Setenv("N", strconv.Itoa(i+1))
		if err := s.interpret(args[1:]); errors.Is(err, errBreak) {
			return nil
		} else if err != nil {
			return fmt.Errorf("iteration %d: %w", i+1, err)
		}
	}
	return fmt.Errorf("no break in %s iterations", args[0])
}

// interpret runs the lines of the file args[0]. testscript has neither procedures nor loops, and does not export
// its built-in commands, so a line can only be a verb or a program.
func (s *state) interpret(args []string) error {
	lookup := func(name string) string {
		if i, err := strconv.Atoi(name); err == nil && i < len(args) {
			return args[i]
		}
		return s.ts.Getenv(name)
	}
	for i, line := range strings.Split(s.ts.ReadFile(args[0]), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		command, neg := strings.CutPrefix(line, "! ")
		err := s.call(splitWords(command, lookup))
		switch {
		case neg && err == nil:
			err = errors.New("unexpected success")
		case neg:
			err = nil
		}
		if err != nil {
			s.published = false
			return fmt.Errorf("%s:%d: %s: %w", args[0], i+1, line, err)
		}
	}
	return nil
}

var (
	wordSyntax = regexp.MustCompile(`(?:'[^']*'|[^\s'])+`)
	partSyntax = regexp.MustCompile(`'(?:[^']|'')*'|[^']+`)
)

// splitWords splits a line as testscript does: single quotes protect spaces and variables, and two quotes within
// quotes stand for one.
func splitWords(line string, lookup func(string) string) []string {
	words := wordSyntax.FindAllString(line, -1)
	for i, word := range words {
		words[i] = partSyntax.ReplaceAllStringFunc(word, func(part string) string {
			if part[0] == '\'' {
				return strings.ReplaceAll(part[1:len(part)-1], "''", "'")
			}
			return os.Expand(part, lookup)
		})
	}
	return words
}
