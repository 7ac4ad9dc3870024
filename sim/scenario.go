package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/anomaly"
	"holdfast/sim/client"
	"holdfast/sim/engine"
	"holdfast/sim/fault"
	"holdfast/sim/plan"
)

// clientIP is the address of the machine that runs all clients.
const clientIP = "10.0.1.1"

// Member ports, matching the production defaults.
const (
	clientPort = 2379
	peerPort   = 2380
)

// clientURL returns a machine's client endpoint. Runs with a formation use the host name, because addresses can change.
func clientURL(m *machine) string {
	if m.node != nil {
		return fmt.Sprintf("http://%s:%d", m.Name, clientPort)
	}
	return fmt.Sprintf("http://%s:%d", m.IP, clientPort)
}

func peerAddr(m *machine) string { return peerAddrAt(m, m.IP) }

// peerAddrAt returns the peer address that a machine has while it has the given IP address.
func peerAddrAt(m *machine, ip string) string {
	if domain := m.w.plan.Knobs.PeerDomain; domain != "" {
		return fmt.Sprintf("%s%s:%d", m.Name, domain, peerPort)
	}
	return fmt.Sprintf("%s:%d", ip, peerPort)
}

func memberIP(i int) string { return fmt.Sprintf("10.0.0.%d", i+1) }

// A scenario drives a run. It owns the members, the client process, and the nemesis that injects faults until the quiet
// period.
type scenario struct {
	w       *world
	members []*machine
	client  *machine
	// operators are the machines that send administrative requests, such as membership changes.
	operators []*machine
	// drill is the machine used by the "recover", "restore", "split-brain" and "first-start" faults.
	drill *machine
	// drilling is set from the start of a drill until it has succeeded. recovered is set once a recovery drill has begun.
	drilling, recovered bool
	// resumeDrill starts the next process of the current drill.
	resumeDrill func()
	nemesis     *nemesis
	// outsider is the machine on which the "mistake" fault starts additional nodes.
	outsider *machine
	// monitor is the machine that sends requests in liveness mode.
	monitor *machine
	// catchUpTo is the entry that all members must apply before the read-back; see laggard.
	catchUpTo   logEntry
	expirations *expirationCheck // nil until the cluster has settled
	rotation    *rotation        // nil until it starts
}

// newScenario creates the machines and schedules the run's events. memberArgs holds extra arguments for toy members.
func newScenario(w *world, faults []fault.Fault, memberArgs []string) *scenario {
	s := &scenario{w: w}
	w.onEnd = s.ended
	w.onIdle = s.instructClients
	for i := range w.plan.Machines() {
		s.members = append(s.members, w.add(&machine{
			Machine:    engine.Machine{Name: plan.MemberName(i), IP: memberIP(i), MaxClockOffsetNanos: w.plan.WallOffsetNanos},
			membership: membership{outside: i >= w.plan.Nodes},
		}))
	}
	w.recording.begin(s.members)
	s.client = w.add(&machine{
		Machine: engine.Machine{Name: "c1", IP: clientIP, ReceiveWindow: int(w.plan.ClientWindow)},
		mayExit: true,
	})
	s.addOperators()
	s.outsider = w.add(&machine{Machine: engine.Machine{Name: outsiderName, IP: outsiderNetwork + "1"}, mayExit: true})
	s.monitor = w.add(&machine{Machine: engine.Machine{Name: "p1", IP: "10.0.1.8"}, mayExit: true})
	if w.plan.Knobs.Schedule.Enabled() && !w.toys {
		w.location = newLocation(s)
	}
	if w.plan.HasUsersFile() && !w.toys {
		w.rollout = newRollout(s)
	}

	if w.plan.Forms() {
		w.formation = newFormation(s)
		w.onTable = w.formation.checkTable
	} else {
		w.onTable = s.followTable
	}
	var urls []string
	for i, m := range s.members {
		if m.node == nil || !m.absent() {
			urls = append(urls, clientURL(m))
		}
		if f := &w.plan.Formation; f.PreferAgents && i == f.Servers {
			urls = append(urls, slices.Repeat([]string{clientURL(m)}, f.Servers)...)
		}
		m.Args = append(s.memberArgs(m, s.members[:w.plan.Nodes]), memberArgs...)
		if ppm := w.plan.RatePPM; ppm > 0 {
			m.basePPM = w.draws.between(forClockRate, uint64(m.Index), 0, -ppm, ppm+1)
			m.SetClockRate(m.basePPM)
		}
		w.At(int64(i)*memberStagger, func() { s.startIfDown(m) })
	}
	work := client.Config{
		Endpoints:     urls,
		Seed:          w.draws.at(forWorkload, uint64(s.client.Index), 0),
		RecoveryLimit: w.plan.RecoveryLimit(),
		RecordCluster: w.plan.Forms(),
		Ring:          w.plan.Knobs.HistoryEvents,
		Timeout:       time.Duration(w.plan.TimeoutNanos),
		Bulk:          int(w.plan.BulkBytes),
		Round:         time.Duration(w.plan.RoundNanos),
		Longest:       w.plan.LongestValues,
		Restores:      w.plan.Restores,
		RestoreBoost:  w.plan.RestoreBoost,
		Skips:         w.plan.Skips,
		Epoch:         time.Unix(0, engine.EpochNanos),
		End:           time.Unix(0, engine.EpochNanos+w.plan.EndNanos),
	}
	if w.plan.Backups {
		work.Backups = "file:///" + strings.TrimSuffix(backupFiles, "/")
	}
	for _, one := range w.plan.Workloads {
		work.Workloads = append(work.Workloads, client.Workload{
			Name: one.Name, Clients: one.Clients, PauseNanos: w.plan.PauseNanos() / int64(max(one.Boost, 1)),
		})
	}
	s.client.Args = append([]string{"client"}, work.Args()...)
	if len(work.Workloads) > 0 {
		w.At(clientStart, func() { s.start(s.client) })
	}
	s.nemesis = newNemesis(s, faults)
	w.onEvent = s.nemesis.occurred
	w.onConfiguration = s.nemesis.configurationChanged
	w.onTransition = s.aimClients
	planUpgrades(s.nemesis)
	w.At(w.plan.QuietAtNanos, s.endFaults)
	if w.plan.Slowdown.Step() > 0 {
		w.At(w.plan.Slowdown.AtNanos, s.slowDown)
	}
	return s
}

// aimClients makes some clients send their next requests to m immediately, if the plan enables that.
func (s *scenario) aimClients(m *machine) {
	w := s.w
	if !w.plan.AimedRequests {
		return
	}
	w.At(w.Now(), func() {
		if w.Now() < w.plan.QuietAtNanos && m.proc != nil && s.client.proc != nil && s.client.signal() {
			s.client.proc.Input(clientURL(m) + "\n")
		}
	})
}

// memberArgs returns the arguments for a member's process: its name, its address, the initial cluster in flag syntax,
// and the knobs.
func (s *scenario) memberArgs(m *machine, initial []*machine) []string {
	peers := make([]string, len(initial))
	for i, one := range initial {
		peers[i] = fmt.Sprintf("%s=http://%s", one.Name, peerAddr(one))
	}
	return []string{"member", m.Name, m.IP, strings.Join(peers, ","), s.w.plan.KnobsOf(m.Index).Arg()}
}

func (s *scenario) start(m *machine) {
	s.w.counts.Starts++
	s.w.endSilence(m.Name, "")
	what := "start"
	if m.Incarnation > 0 {
		what = "restart"
	}
	s.w.log(m.Name, what, fmt.Sprintf("incarnation %d%s", m.Incarnation+1, m.versionText()))
	if m.node != nil {
		s.w.formation.starting(m)
	}
	m.start()
	s.w.onEvent(fault.Start, m)
	if m.Incarnation == 1 && s.w.leader != nil {
		s.w.onEvent(fault.Join, m)
	}
}

// startIfDown starts a member that is down, unless it is meant to stay down.
func (s *scenario) startIfDown(m *machine) {
	// A spare has no flags for its first start until join sets them.
	unusedSpare := m.Incarnation == 0 && (m.membership.outside || m.membership.waits)
	if m.proc != nil || s.w.Now() < m.cond.downUntil || unusedSpare || m.node != nil && m.node.held || s.w.core.excludes(m) {
		return
	}
	s.w.core.starting(m)
	if m.membership.outside {
		s.w.reached(probeRemovedStart)
	}
	s.powerOn(m)
	m.cond.exitReason = m.cond.destroyed
	m.cond.misread = false
	m.cond.mayExitUntil = 0 // a disk fault excuses only the process that it hit
	if m.cond.destroyed == wiped {
		s.w.reached(probeWipedStart)
	}
	s.start(m)
}

func (s *scenario) powerOn(m *machine) {
	if m.cond.poweredOff {
		m.cond.poweredOff = false
		m.PowerOn()
	}
}

// restartPause is how long an operator takes to restart a member that has exited.
const restartPause = 500_000_000

// ended classifies a process exit as expected or as a crash, and schedules a restart if appropriate.
func (s *scenario) ended(m *machine, e engine.Exit) {
	w := s.w
	stopped := m.cond.stopRequested > 0
	output := m.Output()
	w.outageAtEnd(m, e, output)
	w.silence(m.Name, "")
	m.cond.stopRequested = 0
	if m == s.client && w.location != nil {
		w.location.checker.awaitLastWrite()
	}
	switch {
	case m == s.client || m == s.monitor || slices.Contains(s.operators, m):
		if stoppedMonitor := m == s.monitor && e.Killed; !stoppedMonitor && (e.Killed || e.Code != 0) {
			w.crash(m, e.Text)
		}
		return
	case m == s.outsider:
		stoppedCleanly := e.Killed || e.Exited && e.Code == 0
		if m.Panicked() || !stoppedCleanly && !outsiderErrors.covers(e, output) {
			w.crash(m, e.Text)
		}
		return
	case m == s.drill:
		switch {
		case !m.Panicked() && (e.Killed || m.cond.explainsExit(e, output, w.Now())):
			w.At(w.Now()+restartPause, s.resumeDrill)
		case m.Panicked() || e.Code != 0:
			w.crash(m, e.Text)
		default:
			s.drilling = false
		}
		m.cond = faultState{}
		return
	case m.node != nil && w.formation.ended(m, e):
		return
	case m.Panicked(): // no fault excuses a panic, even if the process was killed while printing it
		w.crash(m, e.Text)
		return
	case m.restoreDamagedFile(e, output), e.Killed, stopped && e.Exited && e.Code == 0:
		if e.Exited && e.Code == 0 {
			w.counts.Stops++
		}
		w.At(max(w.Now()+1_000_000, m.cond.downUntil), func() { s.startIfDown(m) })
		return
	case (m.membership.outside || m.membership.waits) && removedErrors.covers(e, output):
		w.log(m.Name, "left", "the member was removed from the cluster")
		s.checkRemovedExit(m, m.membership.formerID)
		m.cond.downUntil = 1 << 62
		return
	case m.cond.destroyed == "" && unverifiedErrors.covers(e, output), m.isForeign() && foreignErrors.covers(e, output):
		m.cond.downUntil = w.Now() + restartPause
		w.At(m.cond.downUntil, func() { s.startIfDown(m) })
		return
	case !m.cond.explainsExit(e, output, w.Now()):
		w.crash(m, e.Text)
		return
	case m.cond.destroyed == corrupted && w.participated(m) && !m.cond.diskFaultExplainsExit(e, output, w.Now()):
		w.violate(anomaly.DurabilityViolation, m,
			"%s participated in the cluster with corrupted data on its disk, and later crashed because of it: %s",
			m.Name, strings.Join(m.Output(), " | "))
		return
	}
	w.counts.ExpectedExits++
	if m.cond.destroyed == corrupted {
		w.reached(probeRotFound)
	}
	w.log(m.Name, "excused", "caused by "+cmp.Or(m.cond.exitReason, "a read with a flipped bit"))
	if m.cond.destroyed != "" {
		m.cond.downUntil = 1 << 62 // an operator would remove it from the cluster
		return
	}
	m.cond.downUntil = w.Now() + restartPause
	w.At(m.cond.downUntil, func() { s.startIfDown(m) })
}

// participated reports whether the machine's most recent process has reported a Raft role.
func (w *world) participated(m *machine) bool {
	for i := len(w.roles) - 1; i >= 0; i-- {
		if r := &w.roles[i]; r.Member == m.Name {
			return r.Life == m.Incarnation
		}
	}
	return false
}

// endFaults ends phase one.
func (s *scenario) endFaults() {
	s.w.log("all", "quiet", "quiet period: no more faults are injected")
	if !s.w.plan.LivenessMode || !s.healCore() {
		s.heal()
	}
}

// heal heals all faults and restarts the members that are down.
func (s *scenario) heal() {
	s.nemesis.healAll()
	for _, m := range s.members {
		s.healMachine(m)
	}
	s.w.healedAt = s.w.Now()
	s.w.At(s.w.healedAt+minQuiet, s.watchCatchUp)
	s.w.At(s.settleDeadline(), s.checkStopped)
}

func (s *scenario) healMachine(m *machine) {
	m.heal()
	s.powerOn(m) // power on destroyed members too, so that connections to them are refused
	m.cond.downUntil = min(m.cond.downUntil, s.w.Now())
	if m.cond.destroyed == "" || m.Incarnation == 0 {
		s.startIfDown(m)
	}
}
