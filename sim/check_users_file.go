package sim

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/kernel/access"
	"holdfast/sim/internal/note"

	"golang.org/x/crypto/bcrypt"
)

// This file checks the claims in the comment of package declared: the store gets only what a majority of the voters have had, does not
// return to an older version, and converges. The checker "permissions" reports any other change that no client has requested: a write
// that changes nothing, affects an unlisted name, or enables authentication in a cluster that already serves.

// usersChecker follows the declared users and roles along the committed log.
type usersChecker struct {
	w *world
	// store holds the last applied users and roles, changedAt is when they were first applied, and version is what they contain.
	store     access.Access
	changedAt int64
	version   usersVersion
	// restored is set if the last change of version was a restore.
	restored       bool
	file, password declaredItem
	electorates    []electorate
}

// declaredItem is the subject of a separate vote: the users file, or a password.
type declaredItem struct {
	name string
	// holders maps a version to the machines that have had a usable copy, as a bit set. It is never iterated.
	holders map[int]uint64
	// applied is the last version that the members have applied from their files. Its poll began no earlier than polledAfter.
	applied     int
	polledAfter int64
}

// electorate is a set of voters that a leader may have polled.
type electorate struct {
	addrs []string
	until int64 // the last time at which it was among configurations.candidates
}

func newUsersChecker(w *world) usersChecker {
	return usersChecker{
		w:        w,
		file:     declaredItem{name: "the users file", holders: map[int]uint64{}},
		password: declaredItem{name: "the password of " + declaredApp, holders: map[int]uint64{}},
	}
}

// noteCopy records that a member can read the current files of its machine.
func (c *usersChecker) noteCopy(m *machine) {
	v := m.users.usable()
	c.file.holders[v.file] |= 1 << m.Index
	c.password.holders[v.password] |= 1 << m.Index
}

// noteVoters records the sets of voters that may be in effect. It must be called before they change.
func (c *usersChecker) noteVoters() {
	for _, candidate := range c.w.configurations.candidates {
		var addrs []string
		for _, s := range votersOf(candidate.Servers) {
			addrs = append(addrs, s.Addr)
		}
		slices.Sort(addrs)
		c.electorates = slices.DeleteFunc(c.electorates, func(e electorate) bool { return slices.Equal(e.addrs, addrs) })
		c.electorates = append(c.electorates, electorate{addrs: addrs, until: c.w.Now()})
	}
}

// electoratesSince returns the sets of voters that may have been in effect at or after the given time.
func (c *usersChecker) electoratesSince(at int64) []electorate {
	c.noteVoters()
	return slices.DeleteFunc(slices.Clone(c.electorates), func(e electorate) bool { return e.until < at })
}

// hasMajority reports whether a condition holds for the machines of a majority of the voters.
func (c *usersChecker) hasMajority(e electorate, holds func(*machine) bool) bool {
	count := 0
	for _, addr := range e.addrs {
		if m := c.w.machineOfPeer(addr); m != nil && holds(m) {
			count++
		}
	}
	return count > len(e.addrs)/2
}

// check is called when an entry is first applied.
func (c *usersChecker) check(p *process, a *note.Applied) {
	report := jepsen.LastWhere(c.w.access, func(r *jepsen.Access) bool { return r.Member == p.m.Name })
	if report == nil || report.Is.Revision <= c.store.Revision {
		return
	}

	version, err := c.versionOf(&report.Is)
	switch {
	case err != nil:
		p.violate(anomaly.PhantomWrite, "applied users and roles in entry %d that match no users file: %v", a.Index, err)
	case a.Swapped != nil && a.Swapped.Table == "":
		c.restored = c.restored || version != c.version
	case version != c.version:
		c.checkVersion(p, a.Index, &c.file, c.version.file, version.file)
		c.checkVersion(p, a.Index, &c.password, c.version.password, version.password)
		c.countProbes(version)
		c.restored = false
	case hashOf(&report.Is) != hashOf(&c.store):
		p.violate(anomaly.PhantomWrite, "replaced the hash of %s in entry %d, although the password is the same", declaredApp, a.Index)
	}
	c.store = report.Is
	c.changedAt = c.w.Now()
	c.version = version
}

// checkVersion checks an item in an entry that applied the users file.
func (c *usersChecker) checkVersion(p *process, index uint64, item *declaredItem, before, after int) {
	if after == before {
		return
	}
	hasHad := func(m *machine) bool { return after > 0 && item.holders[after]>>m.Index&1 == 1 }
	switch {
	// After a change of the voters, those with an older version can be the majority again.
	case after < item.applied && len(c.electoratesSince(item.polledAfter)) == 1:
		p.violate(anomaly.PhantomWrite, "reverted from version %d to version %d of %s in entry %d", item.applied, after, item.name, index)
	case !slices.ContainsFunc(c.electoratesSince(c.changedAt), func(e electorate) bool { return c.hasMajority(e, hasHad) }):
		p.violate(anomaly.PhantomWrite, "applied version %d of %s in entry %d, but no majority of the voters has had that version",
			after, item.name, index)
	}
	item.applied = after
	item.polledAfter = c.changedAt
}

// countProbes is called when the members have applied a version from their files.
func (c *usersChecker) countProbes(v usersVersion) {
	w := c.w
	differs := func(m *machine) bool { return m.proc != nil && m.proc.hasUsersFile && m.users.usable() != v }
	count := func(probe string, holds bool) {
		if holds {
			w.reached(probe)
		}
	}
	w.reached(probeUsersApplied)
	count(probeUsersDiffer, slices.ContainsFunc(w.machines, differs))
	count(probeUsersLeaderDiffers, w.leader != nil && differs(w.leader))
	count(probeUsersPassword, c.version.password > 0 && v.password != c.version.password)
	count(probeUsersAfterRestore, c.restored)
	count(probeUsersOpen, !w.plan.StartsClosed())
}

// hashOf returns the password hash of declaredApp, or "".
func hashOf(a *access.Access) string {
	if user := a.User(declaredApp); user != nil {
		return user.Password
	}
	return ""
}

// versionOf returns the version that the store contains, or an error if it has only a part of one. The user declaredApp does not exist
// until a majority has had its password.
func (c *usersChecker) versionOf(a *access.Access) (v usersVersion, _ error) {
	role, user := a.Role(declaredApp), a.User(declaredApp)
	if role != nil {
		if _, err := fmt.Sscanf(strings.Join(role.Read, ","), "/declared/%d", &v.file); err != nil || len(role.Read)+len(role.Write) != 1 {
			return v, fmt.Errorf("role %s can read %q and write %q", declaredApp, role.Read, role.Write)
		}
	}
	wantRoles := []string{declaredApp}
	if hasExtra(v.file) {
		wantRoles = append(wantRoles, declaredExtra)
	}
	switch {
	case (a.User(declaredExtra) != nil) != hasExtra(v.file), (a.Role(declaredExtra) != nil) != hasExtra(v.file):
		return v, fmt.Errorf("the user or role %s contradicts version %d", declaredExtra, v.file)
	case user == nil:
		return v, nil
	case !slices.Equal(user.Roles, wantRoles):
		return v, fmt.Errorf("user %s has the roles %q in version %d", declaredApp, user.Roles, v.file)
	case user.Password == hashOf(&c.store):
		v.password = c.version.password
		return v, nil
	}
	for v.password = c.w.rollout.latest.password + 1; v.password > 0; v.password-- {
		if bcrypt.CompareHashAndPassword([]byte(user.Password), []byte(appPassword(v.password))) == nil {
			return v, nil
		}
	}
	return v, fmt.Errorf("user %s has an unknown password", declaredApp)
}

// majorityVersion returns what a majority of the voters are running with. A field is 0 if there is no such majority.
func (c *usersChecker) majorityVersion() (v usersVersion) {
	current := c.electoratesSince(c.w.Now())
	if len(current) == 0 {
		return v
	}
	offered := func(m *machine) usersVersion {
		if m.proc == nil || !m.proc.hasUsersFile || m.absent() {
			return usersVersion{}
		}
		return m.users.usable()
	}
	for _, m := range c.w.machines {
		own := offered(m)
		switch e := current[len(current)-1]; {
		case own.file == 0:
		case own.password > 0 && c.hasMajority(e, func(other *machine) bool { return offered(other) == own }):
			return own
		case c.hasMajority(e, func(other *machine) bool { return offered(other).file == own.file }):
			v.file = own.file
		}
	}
	return v
}

// hasConverged reports whether the store contains what a majority of the voters have.
func (c *usersChecker) hasConverged() bool {
	want := c.majorityVersion()
	return (want.file == 0 || want.file == c.version.file) && (want.password == 0 || want.password == c.version.password)
}

// checkConverged is called at the end of a complete run, which waits for hasConverged until its deadline.
func (c *usersChecker) checkConverged() {
	w := c.w
	switch want := c.majorityVersion(); {
	case !c.hasConverged():
		w.violate(anomaly.Unavailability, w.machines[0],
			"the store has version %d of the users file and password %d after the faults, but a majority of the voters have %d and %d",
			c.version.file, c.version.password, want.file, want.password)
	case want.file > 0:
		w.reached(probeUsersConverged)
	}
}
