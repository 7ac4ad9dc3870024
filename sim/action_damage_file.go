package sim

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strconv"
	"strings"

	"holdfast/jepsen/anomaly"
	"holdfast/sim/disk"
	"holdfast/sim/engine"
)

// fileDamage is the state of a DamageFile fault, until its member has started again.
type fileDamage struct {
	rng *rand.Rand
	// attemptsLeft is the number of times that a file may still be damaged. The member then stays down until ends.
	attemptsLeft int64
	ends         int64
	// These are what the member must not lose: the last entry that it has promised to keep, its term and the term of its vote.
	index, term, voteTerm uint64
	files                 []damagedFile
}

// damagedFile holds the original contents of a file, and describes its damage.
type damagedFile struct {
	path, effect string
	intact       []byte
}

func (f damagedFile) String() string { return f.path + ": " + f.effect }

// damageFile kills a member, and restarts it with one damaged file. The member must either exit, or start without having
// lost anything. After an exit, the file is restored and another one is damaged. Unlike with damageDisk, the cluster
// therefore keeps all of its members, and a run can try many kinds of damage.
func damageFile(_ *nemesis, f *injection) (string, func()) {
	m := f.target
	p := m.proc
	// Until the first sync, the log's hint file may be outdated after a power cut, which hides damage to the last entries.
	if !p.checked || p.syncedAt == 0 {
		return "", nil
	}
	m.KillAfter(0, func() {
		m.cond.damage = &fileDamage{
			rng:          rand.New(rand.NewPCG(f.chance(0), f.chance(1))),
			attemptsLeft: f.Operations,
			ends:         f.ends,
			index:        p.lastKeptIndex(),
			term:         p.term,
			voteTerm:     p.voteTerm,
		}
		m.damageNextFile()
	})
	return fmt.Sprintf("%s is killed, and restarts up to %d times with a damaged file", m.Name, f.Operations), nil
}

// lastKeptIndex returns the last entry that the process has synced and applied, or has acknowledged. A later leader can replace
// acknowledged entries, so they count only while the term lasts.
func (p *process) lastKeptIndex() uint64 {
	index := min(p.last.index, p.unsynced-1)
	if acked := p.durable.acknowledged; acked.term == p.syncedStableValue("CurrentTerm") {
		return max(index, acked.index)
	}
	return index
}

// damageNextFile damages the data of a member that is down, or ends the fault if no attempts are left.
func (m *machine) damageNextFile() {
	d := m.cond.damage
	if d.attemptsLeft == 0 {
		m.cond.damage = nil
		m.cond.downUntil = max(m.cond.downUntil, d.ends)
		return
	}
	d.attemptsLeft--
	d.files = nil
	for _, file := range m.chooseFilesToDamage(d.rng, d.attemptsLeft == 0) {
		intact, _ := m.Disk.ReadFile(file)
		damaged, effect := damageContents(d.rng, intact, isSegment(file))
		if damaged == nil {
			m.Disk.Wipe(file)
		} else {
			m.replaceFile(file, damaged)
		}
		d.files = append(d.files, damagedFile{path: file, effect: effect, intact: intact})
		m.w.log(m.Name, "damage", file+": "+effect)
	}
}

func (m *machine) replaceFile(file string, contents []byte) {
	if !m.Disk.Replace(file, contents) {
		m.w.violate(anomaly.Inconclusive, m, "the simulator cannot replace %s on %s", file, m.Name)
	}
}

// chooseFilesToDamage returns one file, or both copies of the term and vote. A start ends the fault, so the attempts before
// the last prefer files that the member needs.
func (m *machine) chooseFilesToDamage(rng *rand.Rand, isLast bool) []string {
	in := func(dir string) []string { return m.Disk.Files(m.memberDir() + "/" + dir) }
	files := m.segments()
	switch n := rng.IntN(10); {
	case isLast:
		files = in(oneOf(rng, "log", "snapshots", "stable"))
	case n < 5: // only the end of the log can be mistaken for a torn write
		files = files[max(len(files)-1, 0):]
	case n < 7:
		files = slices.DeleteFunc(in("log"), func(file string) bool { return strings.HasSuffix(file, "/hint") })
	case n < 8:
		return in("stable")
	case len(in("snapshots")) > 0:
		files = in("snapshots")
	}
	if len(files) == 0 {
		return nil
	}
	return []string{oneOf(rng, files...)}
}

// damageContents returns a damaged copy of a file, or nil if the file is lost, and describes the damage.
func damageContents(rng *rand.Rand, intact []byte, hasRecords bool) (damaged []byte, effect string) {
	used := len(bytes.TrimRight(intact, "\x00")) // excludes preallocated space
	if used == 0 || rng.IntN(8) == 0 {
		return nil, "deleted"
	}
	at := oneOf(rng, 0, rng.IntN(used), rng.IntN(used), rng.IntN(used))
	// A disk that loses whole writes leaves the earlier records intact.
	if starts := recordStarts(intact); hasRecords && len(starts) > 0 && rng.IntN(3) > 0 {
		at = starts[len(starts)-1-rng.IntN(min(len(starts), oneOf(rng, 2, 8, len(starts))))]
	}
	damaged = slices.Clone(intact)
	sector := damaged[at-at%disk.SectorBytes:]
	sector = sector[:min(len(sector), disk.SectorBytes)]
	switch rng.IntN(7) {
	case 0, 1:
		clear(damaged[at:])
		return damaged, fmt.Sprintf("zeroed from offset %d", at)
	case 2, 3:
		return damaged[:at], fmt.Sprintf("cut at offset %d", at)
	case 4:
		clear(sector)
		return damaged, fmt.Sprintf("the sector of offset %d is zeroed", at)
	case 5:
		from := rng.IntN(used) / disk.SectorBytes * disk.SectorBytes
		copy(sector, intact[from:])
		return damaged, fmt.Sprintf("the sector of offset %d is overwritten with the sector at %d", at, from)
	}
	at += rng.IntN(min(used-at, disk.SectorBytes))
	damaged[at] ^= 1 << rng.IntN(8)
	return damaged, fmt.Sprintf("a bit is flipped at offset %d", at)
}

// restoreDamagedFile handles the exit of a member that has detected the damage of a DamageFile fault. It reports whether
// that is the reason for the exit.
func (m *machine) restoreDamagedFile(e engine.Exit, output []string) bool {
	d := m.cond.damage
	if d == nil || !damageErrors.covers(e, output) {
		return false
	}
	m.w.counts.ExpectedExits++
	m.w.log(m.Name, "excused", "caused by a damaged file, which is now restored")
	for _, f := range d.files {
		m.replaceFile(f.path, f.intact)
	}
	m.damageNextFile()
	return true
}

// checkDamageIsHarmless is called when Raft starts. It checks that a member that has started despite a damaged file still has its
// entries, its term and its vote.
func (p *process) checkDamageIsHarmless(term uint64) {
	d := p.m.cond.damage
	if d == nil {
		return
	}
	p.m.cond.damage = nil
	if last := p.m.lastLogIndex(); last < d.index {
		p.violate(anomaly.DurabilityViolation, "started with a log that ends at entry %d, although it had synced entry %d; damage: %v",
			last, d.index, d.files)
	}
	if term < d.term {
		p.violate(anomaly.DurabilityViolation, "started in term %d, although it had acted in term %d; damage: %v", term, d.term, d.files)
	}
	if p.syncedStableValue("LastVoteTerm") < d.voteTerm {
		p.violate(anomaly.DurabilityViolation, "started without its vote in term %d; damage: %v", d.voteTerm, d.files)
	}
}

// lastLogIndex returns the index at which the log on the machine's disk ends, or 0 if there is no log.
func (m *machine) lastLogIndex() uint64 {
	for _, file := range slices.Backward(m.segments()) {
		if first, err := strconv.ParseUint(path.Base(file), 10, 64); err == nil {
			contents, _ := m.Disk.ReadFile(file)
			return first + uint64(len(recordStarts(contents))) - 1
		}
	}
	return 0
}

// segments returns the files of the member's log, oldest first.
func (m *machine) segments() []string {
	return slices.DeleteFunc(m.Disk.Files(m.memberDir()+"/log"), func(file string) bool { return !isSegment(file) })
}
