//go:build wasip1

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"
	"holdfast/sim/internal/note"
	"holdfast/sim/internal/objects"
	"holdfast/transport/transporttest"
)

// totalLoss runs after all machines of a cluster are gone. It rebuilds states from the snapshot location, which the host
// compares with those of the cluster, and restores the last one. It exits with status 1 if a step fails.
func totalLoss(args []string) error {
	if len(args) != 2 {
		return fmt.Errorf("guest: total-loss: invalid arguments %q; expected LINEAGE KNOBS", args)
	}
	knobs, err := note.ParseKnobs(args[1])
	must("parse the knobs", err)
	// The files that were pruned cover most of the run.
	all := openBackup(objects.Archivist, args[0], knobs.Schedule)
	all.checkBases()
	all.sampleRanges()

	kept := openBackup("operator", args[0], knobs.Schedule)
	kept.verify()
	kept.sampleRanges()
	if len(kept.ranges) > 0 {
		d := &drill{knobs: args[1], memory: transporttest.NewMemory()}
		d.restoreBackup(kept.rebuild(replay.Target{Index: kept.ranges[len(kept.ranges)-1].Last.Index}))
	}
	return nil
}

// backupReader reads the files of one lineage.
type backupReader struct {
	replay.Reader
	ranges []replay.Range
}

func openBackup(client, lineageName string, s note.Schedule) backupReader {
	var storage backup.Storage = &objects.Client{ID: client, RoundTrip: callHost}
	if s.Encrypted {
		storage = replay.WithKeys(storage, backupKeys)
	}
	lineage, err := replay.ListLineage(context.Background(), storage, lineageName)
	must("list the location", err)
	skipped := func(err error) { must("read a file", err) } // no fault damages one
	return backupReader{Reader: replay.Reader{Storage: storage, Lineage: lineage, Skipped: skipped}, ranges: lineage.Ranges()}
}

// verify runs the verification of "holdfast snapshot inspect --from". Only the host can tell whether faults explain a gap.
func (b backupReader) verify() {
	const step = "verify the backup"
	result, err := b.Verify(context.Background())
	must(step, err)
	for _, problem := range result.Problems {
		if !errors.Is(problem, replay.ErrGap) {
			must(step, problem)
		}
		note.Send(note.BackupGap, problem.Error())
	}
	if verified := result.Usable.Ranges(); !slices.Equal(verified, b.ranges) {
		must(step, fmt.Errorf("the ranges are %v, but the listing has %v", verified, b.ranges))
	}
}

// rebuild rebuilds a state and reports it. It returns nil if a time is rejected, because the leaders' clocks differ.
func (b backupReader) rebuild(target replay.Target) *replay.Result {
	result, err := b.Rebuild(context.Background(), target)
	_, ambiguous := errors.AsType[*replay.AmbiguousTimeError](err)
	missing, _ := errors.AsType[*replay.UnrecoverableError](err)
	if !target.Time.IsZero() && (ambiguous || missing != nil && missing.Cause == nil) {
		if slices.ContainsFunc(b.ranges, func(r replay.Range) bool { return r.Contains(target) }) {
			sendJSON(note.Rebuilt, note.Replay{Target: target, Rejected: true})
		}
		return nil
	}
	must("rebuild "+target.String(), err)
	sendJSON(note.Rebuilt, note.Replay{
		Target:    target,
		Reached:   note.PositionOf(result.State),
		EndsRange: slices.ContainsFunc(b.ranges, func(r replay.Range) bool { return r.Last.Index == result.Point.Index }),
		Restoring: result.Entries == 0 && result.State.View().Restoring.ID != "",
	})
	return result
}

// sampleRanges rebuilds a random log index of each range, and a revision and a time close to it.
func (b backupReader) sampleRanges() {
	for _, r := range b.ranges {
		at := b.rebuild(replay.Target{Index: r.First.Index + rand.N(r.Last.Index-r.First.Index+1)}).Point
		b.rebuild(replay.Target{Revision: min(at.Revision+rand.Int64N(3), r.Last.Revision)})
		b.rebuild(replay.Target{Time: at.Time.Add(time.Duration(rand.IntN(3)-1) * time.Millisecond)})
	}
}

// checkBases checks that the log leads from each snapshot to exactly the state in the next one. All bases of a chain then
// lead to one state, even in the parts that the history hash does not cover.
func (b backupReader) checkBases() {
	var previous backupReader
	for _, base := range b.Lineage.Snapshots {
		target := replay.Target{Index: base.Index}
		loaded := b.withFiles(base, nil).rebuild(target)
		if len(previous.ranges) > 0 && previous.ranges[0].Contains(target) {
			if replayed := previous.rebuild(target); !bytes.Equal(encodeState(replayed.State), encodeState(loaded.State)) {
				must("compare two bases", fmt.Errorf("the log leads from %s to another state than %s", replayed.Base.Name(), base.Name()))
			}
		}
		previous = b.withFiles(base, b.Lineage.Logs)
	}
}

// withFiles returns a reader that uses only the given files.
func (b backupReader) withFiles(base replay.Snapshot, logs []replay.LogFile) backupReader {
	b.Lineage = &replay.Lineage{Name: base.Lineage, Snapshots: []replay.Snapshot{base}, Logs: logs}
	b.ranges = b.Lineage.Ranges()
	return b
}

func encodeState(s *kernel.State) []byte {
	var encoded bytes.Buffer
	snapshot := s.Snapshot()
	snapshot.WithoutLogins()
	_, err := snapshot.WriteTo(&encoded)
	must("encode a state", err)
	return encoded.Bytes()
}

// restoreBackup restores a rebuilt state on an empty disk. The new cluster must begin a lineage in the same location.
func (d *drill) restoreBackup(rebuilt *replay.Result) {
	const name = "restored"
	var file bytes.Buffer
	must("save the snapshot", rebuilt.WriteArchive(context.Background(), &file))
	restored := node.RestoredMember{State: decodeArchive(file.Bytes()), Members: defaultMembers(), Self: 1}
	must("offline restore", restored.Create(dataDir(name)))
	must("offline restore", checkRestored(rebuilt.State, dataDir(name)))

	knobs, err := note.ParseKnobs(d.knobs)
	must("configure "+name, err)
	s := d.start(name, "10.0.6.1", func(cfg *node.Config) { enableBackup(cfg, knobs.Schedule, callHost) }).awaitReady()
	view := s.Member().Applied()
	must("start after the offline restore", checkNewLineage(rebuilt.State.View(), view))
	await("back up the restored cluster", func() bool {
		return len(openBackup("operator", replay.LineageName(view.Lineage), knobs.Schedule).ranges) > 0
	})
	s.stop()
}
