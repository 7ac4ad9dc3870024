package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// ErrNoEtcd is returned if no etcd is installed.
var ErrNoEtcd = errors.New("etcd: not found in PATH; install it with: apt-get install etcd-server")

// Program is a daemon to run.
type Program struct {
	// Title is the name of the program in errors.
	Title string
	// Path is the executable; Lead are the arguments before all others.
	Path string
	Lead []string
	// Ops reports whether the program has the flag --listen-ops-urls.
	Ops bool
	// V3 reports that the program has only etcd's v3 API.
	V3 bool
	// Consul reports that the program is Consul, whose API package bench supports in part.
	Consul bool
	// Other reports that the program is not a store. It only gets its own arguments.
	Other bool
	// Env is the Env of new members.
	Env []string
}

// Holdfast returns the daemon with the executable at path.
func Holdfast(path string) Program {
	return Program{Title: "holdfast", Path: path, Lead: []string{"agent"}, Ops: true}
}

// BuildHoldfast builds the daemon of this module into dir, with optional build tags. It must be
// called inside the module, as in tests.
func BuildHoldfast(dir string, tags ...string) (Program, error) {
	path := filepath.Join(dir, "holdfast")
	out, err := exec.Command("go", "build", "-tags", strings.Join(tags, ","), "-o", path, "holdfast/cmd/holdfast").CombinedOutput()
	if err != nil {
		return Program{}, fmt.Errorf("build holdfast: %w; see:\n%s", err, out)
	}
	return Holdfast(path), nil
}

// Etcd returns the etcd installed on this machine, with its v2 API enabled. The error is
// [ErrNoEtcd] if there is none.
func Etcd() (Program, error) {
	p, err := FromPath("etcd")
	if err != nil {
		return p, ErrNoEtcd
	}
	return p, nil
}

// FromPath returns the program for the executable at path: etcd or Consul if that is its file name, etcd 3.5 or 3.6
// if that is "etcd35" or "etcd36", and Holdfast otherwise.
func FromPath(path string) (Program, error) {
	full, err := exec.LookPath(path)
	if err != nil {
		return Program{}, fmt.Errorf("find daemon: %w; %s", err, advice(filepath.Base(path)))
	}
	if full, err = filepath.Abs(full); err != nil {
		return Program{}, fmt.Errorf("find daemon: %w", err)
	}
	if _, err := os.Stat(full); err != nil {
		return Program{}, fmt.Errorf("find daemon: %w", err)
	}
	switch filepath.Base(full) {
	case "etcd":
		return Program{Title: "etcd", Path: full, Lead: []string{"--enable-v2=true"}}, nil
	case "etcd35":
		return Program{Title: "etcd 3.5", Path: full, Lead: []string{"--enable-v2=true"}}, nil
	case "consul":
		return Program{Title: "consul", Path: full, Consul: true}, nil
	case "etcd36":
		return Program{Title: "etcd 3.6", Path: full, V3: true}, nil
	}
	return Holdfast(full), nil
}

// advice says where a program comes from.
func advice(name string) string {
	switch name {
	case "etcd":
		return "install it with: apt-get install etcd-server"
	case "consul":
		return "install it from developer.hashicorp.com/consul/install"
	case "etcd35", "etcd36":
		return "build it with: make " + name
	case "holdfast-faults":
		return "build it with: make faults"
	}
	return "build it with: make build"
}

// Command runs a command of a program in a directory, and gives it one line of input.
func Command(ctx context.Context, path, dir, input string, words ...string) error {
	cmd := exec.CommandContext(ctx, path, words...)
	cmd.Dir, cmd.Stdin = dir, strings.NewReader(input+"\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", path, strings.Join(words, " "), err, out)
	}
	return nil
}
