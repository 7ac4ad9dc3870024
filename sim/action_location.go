package sim

import (
	"context"
	"maps"
	"slices"
	"strings"

	"holdfast/jepsen/anomaly"
	"holdfast/node/backup/replay"
	"holdfast/sim/engine"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
	"holdfast/sim/internal/objects"
	"holdfast/sim/plan"
)

// location is the snapshot location. All nodes on the simulated network share it, including those of other clusters.
type location struct {
	s     *scenario
	relay *machine
	// files holds the current objects, and archive every object that was ever stored.
	files, archive objects.Store
	requests       uint64
	// late holds the requests that have failed, but will be executed.
	late    []objects.Request
	checker *backupChecker
	// awaitsCluster is set while --bootstrap-expect has yet to create the cluster, which the earlier lineage prevents.
	awaitsCluster bool
}

// foreignFiles are in the location from the start. They belong to an earlier lineage, and to other people.
var (
	earlierLineage = []string{
		"holdfast-20300101T000000.000Z-r1-i2-0badcafe.snap",
		"holdfast-20300101T010000.000Z-r9-i90000-0badcafe.snap",
		"log-0badcafe/000000000003-000000000004-r2-20300101T000010.000Z.log",
	}
	foreignFiles = append([]string{"holdfast-manual.snap", "log-shipper/1.log"}, earlierLineage...)
)

func newLocation(s *scenario) *location {
	w := s.w
	l := &location{s: s, files: objects.Store{}}
	for _, name := range foreignFiles {
		l.files[name] = []byte("foreign")
	}
	l.archive = maps.Clone(l.files)
	l.checker = newBackupChecker(l)
	l.relay = w.add(&machine{Machine: engine.Machine{Name: "s3", IP: objects.IP, Args: []string{"location"}}, mayExit: true})
	w.At(0, func() {
		l.relay.start()
		l.attach(l.relay.proc)
		l.checker.poll()
	})
	if w.plan.Formation.Expect > 1 {
		l.awaitsCluster = true
		l.scheduleRemoval()
	}
	return l
}

// scheduleRemoval makes an operator remove the earlier lineage: either before the servers start, or after they have waited.
func (l *location) scheduleRemoval() {
	w := l.s.w
	remove := func() {
		maps.DeleteFunc(l.files, func(name string, _ []byte) bool { return slices.Contains(earlierLineage, name) })
	}
	if w.draws.at(forFormation, 11, 0)%2 == 0 {
		remove()
		return
	}
	w.At(w.draws.between(forFormation, 11, 1, int64(plan.WarmUp), w.plan.QuietAtNanos/lateDivisor), func() {
		w.log(l.relay.Name, "operator", "removes the backup of an earlier cluster, and restarts the servers")
		remove()
		for _, m := range w.formation.servers() { // their next listing would leave the clients little of the run
			if isUp(m) {
				m.proc.Kill()
			}
		}
	})
}

// noteMember is called when a server starts a member. The first one must not have been created next to a backup. The earlier
// lineage then returns, because it must not delay the other servers.
func (l *location) noteMember(m *machine) {
	if !l.awaitsCluster {
		return
	}
	l.awaitsCluster = false
	for _, name := range earlierLineage {
		if l.files[name] != nil {
			l.s.w.violate(anomaly.UnsafeReconfiguration, m, "%s created an empty cluster, although the snapshot location holds %s", m.Name, name)
			return
		}
		l.files[name] = l.archive[name]
	}
}

// attach handles the notes of a process that has direct access to the location.
func (l *location) attach(p *process) {
	p.onNote = func(kind note.Kind, data []byte) {
		switch kind {
		case note.ObjectRequest:
			p.Input(l.serve(objects.ParseRequest(data)))
		case note.BackupGap:
			l.checker.checkGap(string(data))
		case note.Rebuilt:
			l.checker.checkReplay(decodeNote[note.Replay](l.relay, data))
		}
	}
}

// serve returns the response to a request, or "" if it is lost.
func (l *location) serve(r objects.Request) string {
	if r.Client == objects.Archivist {
		return l.archive.Serve(r)
	}
	l.checker.checkRequest(r)
	l.requests++
	for _, f := range l.s.nemesis.active {
		if f.Action != fault.Location || f.chance(l.requests)%4 > f.chance(0)%4 {
			continue
		}
		switch {
		case f.Variant == fault.Errors:
			return objects.Unavailable
		case f.Variant == fault.LostResponses:
			l.execute(r)
			return ""
		case f.Variant == fault.LateWrites && r.Writes():
			l.late = append(l.late, r)
			return objects.Unavailable
		}
	}
	return l.execute(r)
}

func (l *location) execute(r objects.Request) string {
	response := l.files.Serve(r)
	if r.Method == objects.Put {
		l.archive.Serve(r)
	}
	if r.Writes() && response == objects.OK {
		l.s.w.log(l.relay.Name, string(r.Method), r.Name+" by "+r.Machine())
		l.checker.executed(r)
	}
	return response
}

// listLineage lists the files of a lineage with the production code.
func listLineage(store objects.Store, name string) *replay.Lineage {
	serve := func(_ context.Context, request []byte) ([]byte, error) {
		return []byte(store.Serve(objects.ParseRequest(request))), nil
	}
	lineage, err := replay.ListLineage(context.Background(), &objects.Client{RoundTrip: serve}, name)
	if err != nil {
		panic(err) // cannot fail: no faults apply
	}
	return lineage
}

func locationFault(n *nemesis, f *injection) (string, func()) {
	l := n.s.w.location
	if l == nil {
		return "", nil
	}
	switch f.Variant {
	case fault.Hang:
		l.hang(f)
		return "the snapshot location hangs", nil
	case fault.Unreachable:
		relay := []*machine{l.relay}
		n.cutFrom(relay, f.target, true)
		return f.target.Name + " is cut off from the snapshot location", func() { n.cutFrom(relay, f.target, false) }
	case fault.LostResponses:
		return "responses of the snapshot location are lost", nil
	case fault.LateWrites:
		return "writes to the snapshot location fail, but take effect later", l.executeLate
	case fault.LostFile:
		return l.loseFile(f), nil
	case fault.Emptied:
		return l.loseAllFiles(), nil
	}
	return "requests to the snapshot location fail", nil
}

// hang pauses the relay for as long as a fault is active, which liveness mode can prolong.
func (l *location) hang(f *injection) {
	l.relay.Pause(int64(2 * backupPollInterval))
	l.s.w.after(backupPollInterval, func() {
		if slices.Contains(l.s.nemesis.active, f) {
			l.hang(f)
		}
	})
}

func (l *location) executeLate() {
	for _, r := range l.late {
		l.executeUnnoticed(r)
	}
	l.late = nil
}

// executeUnnoticed makes a change that the leader need not notice before its next snapshot.
func (l *location) executeUnnoticed(r objects.Request) {
	l.checker.unnoticedAt = l.s.w.applied
	l.executeFault(r)
}

func (l *location) executeFault(r objects.Request) {
	l.checker.changedAt = l.s.w.applied
	l.execute(r)
	clear(l.checker.uploaded)
}

// ownFiles returns the sorted names of the cluster's files.
func (l *location) ownFiles() []string {
	lineage := l.checker.lineage()
	isForeign := func(name string) bool { return lineage == "" || !strings.Contains(name, lineage) }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.files)), isForeign)
}

// loseAllFiles empties the location, which the leader must notice even if no snapshot is due.
func (l *location) loseAllFiles() (effect string) {
	for _, name := range l.ownFiles() {
		l.executeFault(objects.Request{Client: "a fault", Method: objects.Delete, Name: name})
		effect = "the snapshot location is emptied"
	}
	return effect
}

func (l *location) loseFile(f *injection) (effect string) {
	names := l.ownFiles()
	if len(names) == 0 {
		return ""
	}
	name := names[f.chance(0)%uint64(len(names))]
	l.executeUnnoticed(objects.Request{Client: "a fault", Method: objects.Delete, Name: name})
	return "the snapshot location loses " + name
}

// runTotalLoss runs the drill in sim/guest/total_loss.go. It creates an empty world, so that nothing but the location
// remains of the cluster, whose world must be closed.
func (l *location) runTotalLoss(ctx context.Context, o Options, t *engine.Tracer, interrupted func() bool) error {
	w := l.s.w
	o.Seed = w.draws.at(forTotalLoss, 0, 0) // the same seed could draw the same lineage again
	empty := newWorld(ctx, &o, w.plan, t)
	defer empty.Close()
	empty.covered = w.covered
	empty.mutants = w.mutants
	m := empty.add(&machine{
		Machine:    engine.Machine{Name: drillName, Args: []string{"total-loss", l.checker.lineage(), w.plan.Knobs.Arg()}},
		mayExit:    true,
		replaysLog: true,
	})
	var exit *engine.Exit
	empty.onEnd = func(_ *machine, e engine.Exit) { exit = &e }
	empty.At(w.Now(), func() {
		w.log("all", "total-loss", "all disks are lost, and "+m.Name+" restores the cluster from the snapshot location")
		m.start()
		l.attach(m.proc)
	})
	err := empty.Run(w.Now()+int64(w.plan.RecoveryLimit()), func() bool { return interrupted() || exit != nil })
	switch {
	case err != nil || interrupted():
	case exit == nil:
		w.violate(anomaly.Unavailability, m, "%s has not restored the cluster after %v", m.Name, w.plan.RecoveryLimit())
	case exit.Code != 0:
		w.violate(anomaly.LostBackup, m, "%s cannot recover from the snapshot location: %s",
			m.Name, exitMessage(append([]string{exit.Text}, m.Output()...)))
	default:
		w.reached(probeTotalLoss)
	}
	return err
}
