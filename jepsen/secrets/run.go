package secrets

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"holdfast/jepsen/process"
)

// Config describes a run.
type Config struct {
	Program process.Program
	// Dir is the directory for data, logs and answers. All of it is searched.
	Dir string
	// Out gets a line for each step.
	Out io.Writer
}

// Result says what was searched, and what was found.
type Result struct {
	Answers, Files int
	Leaks          []Leak
}

const (
	// runTime bounds a run, and requestTime a request.
	runTime     = 3 * time.Minute
	requestTime = 20 * time.Second
	retryPause  = 50 * time.Millisecond
	// snapshotCount is the lowest value of the flag. So a few writes are enough for a snapshot on disk.
	snapshotCount = 100
	// theKey is the name of the keys in a Leak.
	theKey = "a key"
)

// Run uses secrets in a cluster and searches for them. An error means that a step could not be done.
func Run(ctx context.Context, cfg Config) (Result, error) {
	ctx, cancel := context.WithTimeout(ctx, runTime)
	defer cancel()
	r := newRun(ctx, cfg)
	return r.finish(r.play())
}

type run struct {
	Config
	ctx      context.Context
	client   *http.Client
	value    string // the secret
	patterns []pattern
	nodes    []*process.Member
	as       credentials // of requests
	answers  int
}

func newRun(ctx context.Context, cfg Config) *run {
	r := &run{Config: cfg, ctx: ctx, client: &http.Client{Timeout: requestTime}, value: (rand.Text() + rand.Text())[:32]}
	r.patterns = patternsOf("the value", []byte(r.value))
	return r
}

// play makes a cluster use secrets.
func (r *run) play() error {
	first, err := r.start("first", "--bootstrap")
	if err != nil {
		return err
	}
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"store secrets through HTTP and the command line", func() error {
			return errors.Join(r.put(first, "http"), r.put(first, "stored"), r.command(first, r.value, "secrets", "set", "command"), r.put(first, "http"),
				r.command(first, "", "secrets", "delete", "http"))
		}},
		{"request every path with every method", func() error { return r.requestAll(first) }},
		{"change the key", func() error {
			return errors.Join(r.put(first, "stored"), r.addKey(first), r.command(first, "", "secrets", "rotate"), r.addKey(first))
		}},
		{"save a snapshot, and restore it", func() error {
			saved := filepath.Join(r.Dir, "saved.snap")
			return errors.Join(r.command(first, "", "snapshot", "save", saved), r.command(first, "", "secrets", "delete", "stored"),
				r.command(first, "", "snapshot", "restore", "--yes", saved), r.command(first, "", "secrets", "delete", "stored"), r.fill(first))
		}},
		{"request every path with every method, with right and wrong passwords and a token", func() error { return r.useCredentials(first) }},
		{"add a second server and a client agent", func() error {
			second, err := r.start("second", "--join", first.PeerURL)
			if err != nil {
				return err
			}
			agent, err := r.start("agent", "--join", first.PeerURL)
			if err != nil {
				return err
			}
			return errors.Join(r.awaitRefusal(first), r.requestAll(second), r.requestAll(agent), r.requestAll(first))
		}},
		{"kill a server, and start it without its key", func() error {
			if err := first.Kill(); err != nil {
				return err
			}
			key := filepath.Join(first.DataDir, "keystore", "key")
			if err := errors.Join(os.Remove(key), first.Start(), first.WaitReady(r.ctx)); err != nil {
				return err
			}
			return errors.Join(r.command(first, "", "secrets", "list"), r.requestAll(first), r.request(r.nodes[2].ClientURL, http.MethodPut, leavePath, ""))
		}},
		{"end a server as if it had panicked", func() error {
			server, err := os.FindProcess(first.PID())
			if err == nil {
				err = server.Signal(syscall.SIGQUIT) // it prints the stacks of all goroutines
			}
			if err != nil {
				return err
			}
			_, _, err = first.Wait(r.ctx)
			return err
		}},
	} {
		fmt.Fprintf(r.Out, "%s\n", step.name)
		if err := step.do(); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

// finish stops all nodes and searches everything that is left of them.
func (r *run) finish(err error) (Result, error) {
	for _, n := range r.nodes {
		if stopped := n.Stop(); stopped != nil && !errors.Is(stopped, process.ErrNotRunning) {
			err = errors.Join(err, stopped)
		}
	}
	r.client.CloseIdleConnections()
	if err != nil {
		return Result{}, fmt.Errorf("secrets: %w", err)
	}
	found, files, err := search(r.Dir, r.patterns)
	if err != nil {
		return Result{}, fmt.Errorf("secrets: search: %w", err)
	}
	return Result{r.answers, files, found}, nil
}

// start starts a node that has the value in its environment, twice. One of the two is the key of the gossip.
func (r *run) start(name string, flags ...string) (*process.Member, error) {
	n, err := process.New(r.Program, r.Dir, name)
	if err != nil {
		return nil, err
	}
	mode := []string{"--server", "--audit-log", filepath.Join(r.Dir, name+".audit")}
	if name == "agent" {
		mode = []string{"--client"}
	}
	n.Env = []string{"AWS_SESSION_TOKEN=" + r.value, "GOSSIP_KEY=" + base64.StdEncoding.EncodeToString([]byte(r.value))}
	n.Extra = slices.Concat(mode, []string{"--encrypt", "${secret:gossip.key}", "--snapshot-count", fmt.Sprint(snapshotCount)}, flags)
	if err := n.Start(); err != nil {
		return nil, err
	}
	r.nodes = append(r.nodes, n)
	return n, n.WaitReady(r.ctx)
}

// command runs a command of holdfast, and keeps its output like an answer.
func (r *run) command(n *process.Member, input string, args ...string) error {
	c := exec.CommandContext(r.ctx, r.Program.Path, append(args, "--endpoints", n.ClientURL)...)
	c.Stdin = strings.NewReader(input)
	out, err := c.CombinedOutput()
	if err != nil {
		return fmt.Errorf("holdfast %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return r.keep(strings.Join(args[:2], " "), out)
}

// keep writes an answer to a file, which is searched later.
func (r *run) keep(what string, answer []byte) error {
	r.answers++
	dir := filepath.Join(r.Dir, "answers")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	name := fmt.Sprintf("%04d %s", r.answers, strings.NewReplacer("/", "_", "?", "_").Replace(what))
	return os.WriteFile(filepath.Join(dir, name), answer, 0o644)
}

// ask sends a request and keeps the answer: the head in one file, and the body in another.
func (r *run) ask(server, method, path, body string) (status int, err error) {
	request, err := http.NewRequestWithContext(r.ctx, method, server+path, strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	request.Header.Set("Content-Type", "application/json")
	switch {
	case r.as.header != "":
		request.Header.Set(r.as.header, r.as.value)
	case r.as.value != "":
		query := request.URL.Query()
		query.Set("token", r.as.value)
		request.URL.RawQuery = query.Encode()
	}
	response, err := r.client.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, fmt.Errorf("%s %s: %w", method, path, err)
	}
	var head bytes.Buffer
	err = response.Header.Write(&head)
	return response.StatusCode, errors.Join(err, r.keep(method+" "+path+" head", head.Bytes()), r.keep(method+" "+path, content))
}

func (r *run) request(server, method, path, body string) error {
	_, err := r.ask(server, method, path, body)
	return err
}

// requestAll requests every path of both ports with every method. What the server answers does not matter here.
func (r *run) requestAll(n *process.Member) error {
	for _, path := range paths {
		for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete} {
			for _, server := range []string{n.ClientURL, n.OpsURL} {
				if err := r.request(server, method, path, strings.ReplaceAll(bodies[0], "%s", r.value)); err != nil {
					return err
				}
			}
		}
	}
	for _, body := range bodies {
		if err := r.request(n.ClientURL, http.MethodPut, "/api/v1/secrets/stored", strings.ReplaceAll(body, "%s", r.value)); err != nil {
			return err
		}
	}
	return nil
}

// put stores the secret value.
func (r *run) put(n *process.Member, name string) error {
	status, err := r.ask(n.ClientURL, http.MethodPut, "/api/v1/secrets/"+name, `{"value":"`+r.value+`"}`)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("store secret %s: status %d; see the responses in %s", name, status, r.Dir)
	}
	return err
}

// awaitRefusal waits until secrets cannot be stored any more, because a second server votes.
func (r *run) awaitRefusal(n *process.Member) error {
	for {
		status, err := r.ask(n.ClientURL, http.MethodPut, "/db/v1/secrets/late", `{"value":"`+r.value+`"}`)
		if err != nil || status == http.StatusServiceUnavailable {
			return err
		}
		time.Sleep(retryPause)
	}
}

// addKey adds the present key to what is searched for.
func (r *run) addKey(n *process.Member) error {
	text, err := os.ReadFile(filepath.Join(n.DataDir, "keystore", "key"))
	if err != nil {
		return err
	}
	key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(string(text)))
	r.patterns = append(r.patterns, patternsOf(theKey, key)...)
	return err
}

// fill writes enough keys for a snapshot on disk.
func (r *run) fill(n *process.Member) error {
	for i := range 3 * snapshotCount {
		if err := r.request(n.ClientURL, http.MethodPut, fmt.Sprintf("/v2/keys/fill?value=%d", i), ""); err != nil {
			return err
		}
	}
	return nil
}
