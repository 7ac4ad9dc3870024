package process

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Program describes how to run a daemon.
type Program struct {
	// Title is the program's name in error messages.
	Title string
	// Path is the executable. Lead lists the arguments that precede all others.
	Path string
	Lead []string
	// Ops is set if the program supports --listen-ops-urls.
	Ops bool
	// V3 is set if the program supports only etcd's v3 API.
	V3 bool
	// Other is set if the program is not a store. No address or directory flags are passed to it.
	Other bool
	// Env is the initial value of Node.Env.
	Env []string
}

// Holdfast returns the Program for the Holdfast executable at path.
func Holdfast(path string) Program {
	return Program{Title: "holdfast", Path: path, Lead: []string{"agent"}, Ops: true}
}

// WithSyncDelay returns a Program that runs p and adds delay to each fsync and fdatasync. Unless delay is 0, it
// requires strace.
func (p Program) WithSyncDelay(delay time.Duration) (Program, error) {
	if delay == 0 {
		return p, nil
	}
	strace, err := exec.LookPath("strace")
	if err != nil {
		return Program{}, fmt.Errorf("delay disk syncs: %w; install it with: apt-get install strace", err)
	}
	p.Lead = slices.Concat(SyncDelayFlags(delay), []string{
		"--daemonize",   // the daemon remains our child, so that signals reach it
		"--seccomp-bpf", // other system calls run at full speed
		p.Path,
	}, p.Lead)
	p.Path = strace
	return p, nil
}

// SyncDelayFlags returns the flags with which strace adds delay to each fsync and fdatasync, and prints no trace.
func SyncDelayFlags(delay time.Duration) []string {
	return []string{
		"--follow-forks",
		"--output=/dev/null",
		"--trace=fsync,fdatasync",
		fmt.Sprintf("--inject=fsync,fdatasync:delay_exit=%d", delay.Microseconds()),
	}
}

// BuildHoldfast builds the daemon into dir, with optional build tags. The working directory must be inside the module,
// as it is in tests.
func BuildHoldfast(dir string, tags ...string) (Program, error) {
	path := filepath.Join(dir, "holdfast")
	// Unlike "go build", "go run" keeps the executable in the build cache, so the linker does not compete with the
	// daemons of other tests. With -exec, it runs "cp EXECUTABLE path".
	out, err := exec.Command("go", "run", "-tags", strings.Join(tags, ","), "-exec", "cp",
		"holdfast/cmd/holdfast", path).CombinedOutput()
	if err != nil {
		return Program{}, fmt.Errorf("build holdfast: %w; see:\n%s", err, out)
	}
	return Holdfast(path), nil
}

// FromPath returns the Program for the executable at path. The file names "etcd", "etcd35" and "etcd37"
// select those programs, and any other name selects Holdfast.
func FromPath(path string) (Program, error) {
	full, err := exec.LookPath(path)
	if err != nil {
		return Program{}, fmt.Errorf("find daemon: %w; %s", err, installHint(filepath.Base(path)))
	}
	if full, err = filepath.Abs(full); err != nil {
		return Program{}, fmt.Errorf("find daemon: %w", err)
	}
	switch filepath.Base(full) {
	case "etcd":
		return Program{Title: "etcd", Path: full, Lead: []string{"--enable-v2=true"}}, nil
	case "etcd35":
		return Program{Title: "etcd 3.5", Path: full, Lead: []string{"--enable-v2=true"}}, nil
	case "etcd37":
		return Program{Title: "etcd 3.7", Path: full, V3: true}, nil
	}
	return Holdfast(full), nil
}

// installHint returns instructions for installing or building the named program.
func installHint(name string) string {
	switch name {
	case "etcd":
		return "install it with: apt-get install etcd-server"
	case "etcd35", "etcd37":
		return "build it with: make " + name
	case "holdfast-faults":
		return "build it with: make faults"
	}
	return "build it with: make build"
}

// Command runs the program at path in dir, with input and a newline on its standard input. An error includes the
// program's output.
func Command(ctx context.Context, path, dir, input string, words ...string) error {
	cmd := exec.CommandContext(ctx, path, words...)
	cmd.Dir = dir
	cmd.Stdin = strings.NewReader(input + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", path, strings.Join(words, " "), err, out)
	}
	return nil
}
