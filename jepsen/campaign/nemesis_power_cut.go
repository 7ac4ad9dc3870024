//go:build linux

package campaign

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"holdfast/wal/faults"
)

// armedTimeout is how long to wait for a member to reach the disk operation at which a fault is injected.
const armedTimeout = 4 * time.Second

// cutPoints lists the disk operations at which power may fail; Nth is the upper bound for a random occurrence. Most
// cuts fall between writing log records and syncing them, so the log ends with unsynced bytes.
var cutPoints = slices.Concat(
	slices.Repeat([]faults.Rule{{Op: "sync", Path: "member/log/0*", Nth: 40, Do: faults.Kill}}, 10),
	slices.Repeat([]faults.Rule{{Op: "append", Nth: 40, Do: faults.KillAfter}}, 3),
	[]faults.Rule{
		{Op: "fill", Nth: 4, Do: faults.Kill},
		{Nth: 40, Do: faults.Kill}, // during startup
		{Path: "member/snapshots/*/*", Nth: 8, Do: faults.Kill},
		{Path: "member/snapshots/*", Nth: 8, Do: faults.Kill},
		{Op: "syncdir", Path: "member/log", Nth: 4, Do: faults.Kill},
	})

// faultPlan returns a plan with small limits, so that segments fill up and snapshots are taken within seconds.
func faultPlan(n *node, rules ...faults.Rule) *faults.Plan {
	return &faults.Plan{
		Root:                n.DataDir,
		Rules:               rules,
		SegmentBytes:        4 << 10,
		SnapshotEntries:     30,
		SnapshotCheckMillis: 20,
		TrailingBytes:       6 << 10,
	}
}

// powerCut restarts some members with an executable that records their syncs and kills them at a random disk operation.
// It then discards or corrupts unsynced data. The power may fail a second time, during recovery.
func powerCut(ctx context.Context, in *injection) error {
	victims, err := in.claim(ctx, in.restartable(in.members()), in.victimCount())
	if err != nil {
		return err
	}
	in.describe("%v lose power", names(victims))
	seed := in.rng.Uint64()
	return each(victims, func(n *node) error {
		rng := rand.New(rand.NewPCG(seed, uint64(slices.Index(victims, n))))
		if err := cmp.Or(n.kill(), in.verifyLog(ctx, n)); err != nil {
			return err
		}
		for range 1 + rng.IntN(2) {
			if err := in.cutPower(ctx, n, rng); err != nil {
				return err
			}
		}
		return in.start(ctx, n)
	})
}

// cutPower starts a stopped member and runs it until the simulated power failure. It keeps a copy of the undamaged data
// directory for debugging.
func (in *injection) cutPower(ctx context.Context, n *node, rng *rand.Rand) error {
	rule := cutPoints[rng.IntN(len(cutPoints))]
	rule.Nth = 1 + rng.IntN(rule.Nth)
	plan := faultPlan(n, append([]faults.Rule{rule}, in.cfg.skippedSyncs...)...)
	plan.Record = in.file(n.Name + ".syncs")
	if err := in.launch(n, plan); err != nil {
		return err
	}
	_, signal, exited := n.awaitExit(ctx, armedTimeout)
	switch {
	case !exited: // the sync record is only accurate at the chosen operation, so leave the files intact
		in.logf("power-cut: %s did not reach the chosen disk operation, and is killed instead", n.Name)
		return n.ensureDown()
	case signal != syscall.SIGKILL:
		return n.Unexpected()
	}
	intact := in.file(n.Name + ".before-power-cut")
	if err := cmp.Or(os.RemoveAll(intact), os.Rename(n.DataDir, intact)); err != nil {
		return err
	}
	disk, err := newCrashedDisk(intact, plan.Record, rng)
	if err != nil {
		return err
	}
	if err := disk.build(n.DataDir); err != nil {
		return fmt.Errorf("reconstruct the disk of %s: %w", n.Name, err)
	}
	in.logf("power-cut: unsynced data of %s: %s; directory changes lost with probability %g",
		n.Name, cmp.Or(disk.damageMode, "mixed"), disk.entries)
	return in.verifyLog(ctx, n)
}

// verifyLog checks that "holdfast wal verify" accepts a stopped member's files, and that its term has not decreased.
func (in *injection) verifyLog(ctx context.Context, n *node) error {
	out, err := exec.CommandContext(ctx, in.cfg.Program.Path, "--output", "json", "wal", "verify",
		n.DataDir).CombinedOutput()
	var found struct{ Term uint64 }
	if err := cmp.Or(err, json.Unmarshal(out, &found)); err != nil {
		return fmt.Errorf("wal verify of %s: %w: %s", n.Name, err, out)
	}
	if found.Term < n.term {
		return fmt.Errorf("the term of %s decreased from %d to %d", n.Name, n.term, found.Term)
	}
	n.term = found.Term
	return nil
}
