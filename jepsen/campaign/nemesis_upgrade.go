//go:build linux

package campaign

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
	"holdfast/kernel"
	"holdfast/node/backup/archive"
)

// upgrade follows docs/guides/upgrades.md, from Config.PreviousPath to Config.Program. It abandons an upgrade before the last
// member, and then completes one. Unless that raises the feature level, it also rolls all nodes back and upgrades them again.
func upgrade(ctx context.Context, in *injection) error {
	previous, current := in.cfg.PreviousPath, in.cfg.Program.Path
	if in.nodes[0].executable == current { // a later round
		return rollingRestart(ctx, in)
	}
	if _, err := in.claim(ctx, in.nodes, len(in.nodes)); err != nil {
		return err
	}
	level, err := in.featureLevel(ctx)
	if err != nil {
		return err
	}
	if err := in.abandonUpgrade(ctx, level); err != nil {
		return err
	}

	if err := in.install(ctx, "upgrade", current, in.nodes...); err != nil {
		return err
	}
	if err := retry(ctx, func(ctx context.Context) error { return in.expectFeatureLevel(ctx, kernel.BuildFeatureLevel) }); err != nil {
		return err
	}
	if level < kernel.BuildFeatureLevel {
		in.describe("the feature level has risen from %d to %d", level, kernel.BuildFeatureLevel)
		return in.expectRollbackToFail(ctx, in.anyMember())
	}
	if err := in.install(ctx, "roll back", previous, in.nodes...); err != nil {
		return err
	}
	return in.install(ctx, "upgrade", current, in.nodes...)
}

// needsTwoBuilds rejects a run that would only restart the same build.
func needsTwoBuilds(r *runner) error {
	if r.cfg.PreviousPath == "" {
		return errors.New("it requires an earlier build; specify --previous, or run: make upgrade")
	}
	previous, previousErr := os.ReadFile(r.cfg.PreviousPath)
	current, currentErr := os.ReadFile(r.cfg.Program.Path)
	if err := errors.Join(previousErr, currentErr); err != nil {
		return err
	}
	if bytes.Equal(previous, current) {
		return fmt.Errorf("%s is identical to %s; specify an earlier build", r.cfg.PreviousPath, r.cfg.Program.Path)
	}
	return nil
}

// abandonUpgrade upgrades all members but the leader, and rolls them back. In between, each build leads the other, and the
// cluster must remain at its feature level.
func (in *injection) abandonUpgrade(ctx context.Context, level int) error {
	last, err := in.awaitLeaderAmong(ctx, in.members())
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(in.members()), func(n *node) bool { return n == last })
	if err := in.install(ctx, "upgrade", in.cfg.Program.Path, others...); err != nil {
		return err
	}

	// The new leader must not raise the level, whether the last member is down or up.
	in.describe("stop %s, which is not upgraded", last.Name)
	if err := last.stop(); err != nil {
		return err
	}
	if _, err := in.awaitLeaderAmong(ctx, others); err != nil {
		return err
	}
	process.Sleep(ctx, in.cfg.Interval)
	if err := in.serve(ctx, last, in.cfg.PreviousPath); err != nil {
		return err
	}
	if err := in.expectFeatureLevel(ctx, level); err != nil {
		return err
	}
	return in.install(ctx, "roll back", in.cfg.PreviousPath, others...)
}

func (in *injection) awaitLeaderAmong(ctx context.Context, members []*node) (leader *node, err error) {
	err = retry(ctx, func(ctx context.Context) error {
		if leader = in.leader(ctx); !slices.Contains(members, leader) {
			return fmt.Errorf("none of %v is the leader", names(members))
		}
		return nil
	})
	return leader, err
}

// install restarts the nodes with an executable, one at a time.
func (in *injection) install(ctx context.Context, action, executable string, nodes ...*node) error {
	for _, n := range nodes {
		in.describe("%s %s", action, n.Name)
		if err := n.stop(); err != nil {
			return err
		}
		if err := in.serve(ctx, n, executable); err != nil {
			return err
		}
	}
	return nil
}

// serve starts a node with an executable, and lets the workloads run. Every node must then run its intended build and serve
// requests.
func (in *injection) serve(ctx context.Context, started *node, executable string) error {
	started.executable = executable
	if err := in.start(ctx, started); err != nil {
		return err
	}
	if err := await(ctx, started.WaitReady); err != nil {
		return err
	}
	process.Sleep(ctx, in.cfg.Interval)
	return each(in.nodes, func(n *node) error {
		if err := errors.Join(n.Unexpected(), n.CheckExecutable(n.executable)); err != nil {
			return err
		}
		key := "/upgrade/" + n.Name
		return retry(ctx, func(ctx context.Context) error {
			written := in.do(ctx, n, in.write(key))
			read := in.do(ctx, n, jepsen.Operation{Op: jepsen.Read, Key: key})
			return errors.Join(failure(&written), failure(&read))
		})
	})
}

// expectRollbackToFail checks that the previous build exits with an explanation, and leaves the member's data usable.
func (in *injection) expectRollbackToFail(ctx context.Context, n *node) error {
	in.describe("roll back %s, which must fail", n.Name)
	if err := n.stop(); err != nil {
		return err
	}
	n.executable = in.cfg.PreviousPath
	if err := in.launch(n, nil); err != nil {
		return err
	}
	code, _, exited := n.awaitExit(ctx, recoveryTimeout)
	if !exited || code == 0 || !strings.Contains(n.LogTail(), "but this build supports up to") {
		return fmt.Errorf("the previous build of %s did not exit with an error about the feature level; its last output:\n%s",
			n.Name, n.LogTail())
	}
	return in.serve(ctx, n, in.cfg.Program.Path)
}

// featureLevel returns the cluster's feature level, which it reads from a snapshot.
func (in *injection) featureLevel(ctx context.Context) (int, error) {
	var content []byte
	err := retry(ctx, func(ctx context.Context) (err error) {
		content, err = in.admin.Request(ctx, requestTimeout, http.MethodGet, in.anyMember().ClientURL+"/v1/snapshot", nil, nil)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("download a snapshot: %w", err)
	}
	state, _, err := archive.Load(bytes.NewReader(content))
	if err != nil {
		return 0, fmt.Errorf("load a snapshot: %w", err)
	}
	return state.ClusterFeatureLevel(), nil
}

func (in *injection) expectFeatureLevel(ctx context.Context, want int) error {
	level, err := in.featureLevel(ctx)
	if err == nil && level != want {
		return fmt.Errorf("the cluster is at feature level %d, expected %d", level, want)
	}
	return err
}
