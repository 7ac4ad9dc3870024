package simtest

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
)

// failure describes a run that has failed.
type failure struct {
	id      runID
	kind    string
	err     error
	log     []Line   // up to the failure
	host    string   // of the process, if the kind is crashed
	checker *checker // set if the kind is notLinearizable
	// strictLoss is set if a power cut has lost something that ext4 may have kept.
	strictLoss bool
	preempted  []string // the servers that were preempted heavily
}

// The kinds of failures.
const (
	notLinearizable = "history"
	violated        = "invariant"
	crashed         = "crash or exit"
	noProgress      = "no progress"
	idle            = "nothing was tested"
	invalidOutput   = "invalid output"
	unchecked       = "cannot be checked"
	stopped         = "stopped" // by a limit on real time
)

// report describes the failure, and saves its files.
func (f *failure) report(hint, command string) string {
	lines := slices.DeleteFunc(slices.Clone(f.log), func(l Line) bool { return l.Host != faultHost })
	timeline := "the remaining faults, and the last output (a fault may matter only for its timing):\n"
	if len(lines) == 0 {
		timeline = "no fault remains; the last output:\n"
	}
	if len(f.preempted) > 0 {
		timeline = fmt.Sprintf("goroutines were preempted heavily on %v\n%s", f.preempted, timeline)
	}
	lines = append(lines, f.lastOutput()...)
	slices.SortFunc(lines, func(a, b Line) int { return cmp.Compare(a.At, b.At) })
	for _, l := range lines {
		timeline += fmt.Sprintf("%.300s\n", l)
	}
	files, err := f.save()
	if err != nil {
		files = fmt.Sprint("not saved: ", err)
	}
	return fmt.Sprintf("seed %d: %s: %v\n\n%s\n%sfiles:  %s\nreplay: %s", f.id.seed, f.kind, f.err, timeline, hint, files, command)
}

// lastOutput returns the last lines of all machines, or more lines of a process that has exited.
func (f *failure) lastOutput() []Line {
	lines := slices.DeleteFunc(slices.Clone(f.log), func(l Line) bool { return l.Host == faultHost || f.host != "" && l.Host != f.host })
	if f.host == "" {
		return lines[max(0, len(lines)-10):]
	}
	const shown = 30
	first := max(0, len(lines)-shown)
	if i := slices.IndexFunc(lines, isPanic); i >= 0 {
		first = min(first, i)
	}
	return lines[first:min(first+shown, len(lines))]
}

func isPanic(l Line) bool {
	return strings.HasPrefix(l.Text, "panic: ") || strings.HasPrefix(l.Text, "fatal error: ")
}

// save writes the log and the picture to a directory that outlives the test, and returns their paths.
func (f *failure) save() (string, error) {
	dir, err := os.MkdirTemp("", "simtest")
	if err != nil {
		return "", err
	}
	var text []byte
	for _, l := range f.log {
		text = fmt.Appendln(text, l)
	}
	log := filepath.Join(dir, "log.txt")
	if err := os.WriteFile(log, text, 0o600); err != nil || f.checker == nil {
		return log, err
	}
	picture := filepath.Join(dir, "history.html")
	return picture + " " + log, f.checker.draw(picture, f.log)
}

// command returns a shell command that repeats the selected runs, in any directory of the test's module. It includes the environment
// variables that the test passes to the programs, the build tags, and the test's own flags.
func (s *simulator) command(test, selection string) string {
	var words []string
	for _, variable := range slices.Sorted(slices.Values(os.Environ())) {
		if key, value, _ := strings.Cut(variable, "="); s.contains(key, value) {
			words = append(words, key+"="+shellQuote(value))
		}
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	words = append(words, "SIMTEST="+selection, "go", "test", "-v", "-run", shellQuote(pattern))
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, setting := range info.Settings {
			if setting.Key == "-tags" {
				words = append(words, "-tags", shellQuote(setting.Value))
			}
		}
		if pkg := strings.TrimSuffix(info.Path, ".test"); pkg != "command-line-arguments" {
			words = append(words, pkg)
		}
	}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") || f.Name == "test.short" {
			words = append(words, shellQuote("-"+f.Name+"="+f.Value.String()))
		}
	})
	return strings.Join(words, " ")
}

// contains guesses whether the settings contain the value of an environment variable. A short value is too common, so the
// name must appear too. An unnecessary variable in a command is harmless.
func (s *simulator) contains(key, value string) bool {
	words := slices.Concat([]string{s.Server, s.Client}, s.Env)
	for _, kind := range s.Without {
		words = append(words, string(kind))
	}
	for _, host := range s.hosts() {
		words = append(words, s.args[host]...)
	}
	settings := strings.Join(append(words, s.Args...), " ")
	appears, _ := regexp.MatchString(`(^|[ =,/@])`+regexp.QuoteMeta(value)+`($|[ ,/])`, settings) // only invalid UTF-8 is an error
	return appears && value != "" && (len(value) > 2 || strings.Contains(strings.ToLower(settings), strings.ToLower(key)))
}

var plainWord = regexp.MustCompile(`^[\w.,/:=-]+$`)

func shellQuote(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
