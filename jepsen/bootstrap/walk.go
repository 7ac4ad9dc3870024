package bootstrap

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// section is a part of the guide with the steps that it asks for.
type section struct {
	text  string
	steps []step
}

type step struct {
	name string
	do   func(w *walk) error
}

// walk is a run.
type walk struct {
	ctx   context.Context
	cfg   Config
	nodes map[string]*node
	keys  []string // acknowledged
	said  string   // shown below the current step
	turns []Turn
}

// all does several things, until one fails.
func all(steps ...func(*walk) error) func(*walk) error {
	return func(w *walk) error {
		for _, do := range steps {
			if err := do(w); err != nil {
				return err
			}
		}
		return nil
	}
}

// start starts a node with these flags. The number is the last one of its address.
func start(name string, number int, flags ...string) func(*walk) error {
	return func(w *walk) error {
		n := w.nodes[name]
		if n == nil {
			var err error
			if n, err = w.place(name, number); err != nil {
				return err
			}
		}
		n.Extra = nil
		for _, f := range flags {
			n.Extra = append(n.Extra, w.expand(f))
		}
		if err := n.Start(); err != nil {
			return err
		}
		return w.until(name+" answers", func() error {
			_, err := w.run(name, "info")
			return err
		})
	}
}

// expand replaces @NAME by the address of a node.
func (w *walk) expand(text string) string {
	if name, found := strings.CutPrefix(text, "@"); found {
		return w.nodes[name].host
	}
	return text
}

// until waits until a condition holds.
func (w *walk) until(what string, condition func() error) error {
	for deadline := time.Now().Add(limit); ; time.Sleep(20 * time.Millisecond) {
		err := condition()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) || w.ctx.Err() != nil {
			return fmt.Errorf("%s: not in time: %w", what, err)
		}
	}
}

// run runs a command that asks a node, and returns its output.
func (w *walk) run(name string, args ...string) (string, error) {
	for i := range args {
		args[i] = w.expand(args[i])
	}
	command := exec.CommandContext(w.ctx, w.cfg.Program.Path, args...)
	command.Env = append(os.Environ(), "HOLDFAST_ENDPOINTS="+w.nodes[name].ClientURL)
	var out, errOut bytes.Buffer
	command.Stdout, command.Stderr = &out, &errOut
	if err := command.Run(); err != nil {
		return out.String(), fmt.Errorf("holdfast %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(errOut.String()))
	}
	return out.String(), nil
}

// types runs a command at a node. Its output must be this one.
func types(name, output string, args ...string) func(*walk) error {
	return func(w *walk) error {
		got, err := w.run(name, append([]string(nil), args...)...)
		if err == nil && strings.TrimSpace(got) != output {
			err = fmt.Errorf("holdfast %s: %q, and %q was expected", strings.Join(args, " "), got, output)
		}
		w.said = output
		return err
	}
}

// logs waits until a node has logged a line with these words.
func logs(name string, words ...string) func(*walk) error {
	return func(w *walk) error {
		return w.until(name+" logs "+strings.Join(words, " ... "), func() error {
			log, err := os.ReadFile(w.nodes[name].LogFile)
			if err != nil {
				return err
			}
			for line := range strings.Lines(string(log)) {
				if containsAll(line, w, words) {
					w.said = strings.TrimSpace(line)
					return nil
				}
			}
			return errors.New("there is no such line")
		})
	}
}

func containsAll(line string, w *walk, words []string) bool {
	for _, word := range words {
		if !strings.Contains(line, w.expand(word)) {
			return false
		}
	}
	return true
}

// info returns a value of a node's "info".
func (w *walk) info(name, key string) (string, error) {
	text, err := w.run(name, "info")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(text) {
		if found, value, ok := strings.Cut(line, " ="); ok && strings.TrimSpace(found) == key {
			return strings.TrimSpace(value), nil
		}
	}
	return "", fmt.Errorf("info: no %s in %q", key, text)
}

// shows waits until a value of "info" is this one on each of the nodes.
func shows(key, value string, names ...string) func(*walk) error {
	return func(w *walk) error {
		for _, name := range names {
			if err := w.until("info of "+name, func() error {
				got, err := w.info(name, key)
				if err == nil && got != value {
					err = fmt.Errorf("%s is %s, and %s was expected", key, got, value)
				}
				return err
			}); err != nil {
				return err
			}
		}
		w.said = key + " = " + value + " on " + strings.Join(names, ", ")
		return nil
	}
}

// converges waits until the nodes have the same last log index.
func converges(names ...string) func(*walk) error {
	return func(w *walk) error {
		return w.until("the logs converge", func() error {
			first, err := w.info(names[0], "last_log_index")
			if err != nil {
				return err
			}
			w.said = "last_log_index = " + first + " on " + strings.Join(names, ", ")
			for _, name := range names[1:] {
				if other, err := w.info(name, "last_log_index"); err != nil || other != first {
					return fmt.Errorf("%s has %s, %s has %s: %w", names[0], first, name, other, err)
				}
			}
			return nil
		})
	}
}

// writes writes some keys through a node.
func writes(name string) func(*walk) error {
	return func(w *walk) error {
		for range 5 {
			key := fmt.Sprintf("/key%d", len(w.keys))
			if _, err := w.run(name, "set", key, key); err != nil {
				return err
			}
			w.keys = append(w.keys, key)
		}
		w.said = fmt.Sprintf("%d keys are written", len(w.keys))
		return nil
	}
}

// reads reads all keys from each of the nodes.
func reads(names ...string) func(*walk) error {
	return func(w *walk) error {
		for _, name := range names {
			for _, key := range w.keys {
				if got, err := w.run(name, "get", key); err != nil || strings.TrimSpace(got) != key {
					return fmt.Errorf("%s lacks %s: %q: %w", name, key, got, err)
				}
			}
		}
		w.said = fmt.Sprintf("%d keys are on %s", len(w.keys), strings.Join(names, ", "))
		return nil
	}
}

// ends waits until the process of a node has ended with exit code 0.
func ends(name string) func(*walk) error {
	return func(w *walk) error {
		ctx, cancel := context.WithTimeout(w.ctx, limit)
		defer cancel()
		code, _, err := w.nodes[name].Wait(ctx)
		if err == nil && code != 0 {
			err = fmt.Errorf("%s exited with code %d", name, code)
		}
		return err
	}
}

func interrupt(name string) func(*walk) error {
	return all(func(w *walk) error { return w.nodes[name].Interrupt() }, ends(name))
}

func stop(name string) func(*walk) error {
	return func(w *walk) error { return w.nodes[name].Stop() }
}

func kill(name string) func(*walk) error {
	return func(w *walk) error { return w.nodes[name].Kill() }
}

func removeRaft(name string) func(*walk) error {
	return func(w *walk) error { return w.nodes[name].removeRaft() }
}
