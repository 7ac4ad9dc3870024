package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/sim/internal/note"
)

// This file has the operator who distributes versions of the users file. check_users_file.go checks what the members do with them.

// The files on each member's disk.
const (
	usersFileName    = "users.yaml"
	rootPasswordFile = "root.password"
	appPasswordFile  = "app.password"
)

// The names in the users file, besides root.
const (
	// declaredApp is a user with a password file, and a role whose permission identifies the version.
	declaredApp = etcdv2.DeclaredPrefix + "app"
	// declaredExtra is a user without a password, and a second role of declaredApp. Both are absent in even versions.
	declaredExtra = etcdv2.DeclaredPrefix + "extra"
)

func hasExtra(version int) bool       { return version%2 == 1 }
func declaredPath(version int) string { return fmt.Sprint("/declared/", version) }
func appPassword(version int) string  { return fmt.Sprint("password-", version) }

// usersText returns a version of the users file.
func usersText(version int) string {
	appRoles, extraUser, extraRole := declaredApp, "absent: true", "absent: true"
	if hasExtra(version) {
		appRoles, extraUser, extraRole = declaredApp+", "+declaredExtra, "no-password: true", "permissions: []"
	}
	return fmt.Sprintf(`users:
  - {name: root, password-file: %[1]s}
  - {name: %[2]s, password-file: %[3]s, roles: [%[4]s]}
  - {name: %[5]s, %[6]s}
roles:
  - {name: %[2]s, permissions: [{access: read, v2-path: %[7]s}]}
  - {name: %[5]s, %[8]s}
`, rootPasswordFile, declaredApp, appPasswordFile, appRoles, declaredExtra, extraUser, declaredPath(version), extraRole)
}

// usersVersion numbers the contents of the users file, and of declaredApp's password file. Both start at 1. Zero means none.
type usersVersion struct{ file, password int }

// usersCopy describes the files on one machine. Its versions never decrease.
type usersCopy struct {
	usersVersion
	// broken, if not empty, is the name of a file that is unusable. A users file is then invalid, and a password file is missing.
	broken string
}

// usable returns the versions that a member with this copy can vote for.
func (c usersCopy) usable() usersVersion {
	switch c.broken {
	case usersFileName:
		return usersVersion{}
	case appPasswordFile:
		return usersVersion{file: c.file}
	}
	return c.usersVersion
}

// The bounds of the rollout's random delays.
const (
	shortestReleaseGap = time.Second
	longestReleaseGap  = 5 * time.Second
	longestDelivery    = 6 * time.Second
	longestBreakage    = 4 * time.Second
)

// rollout releases new versions until the quiet period. They reach the machines at different times, independently of the faults.
type rollout struct {
	w        *world
	machines []*machine
	r        *rand.Rand
	latest   usersVersion
	checker  usersChecker
}

func newRollout(s *scenario) *rollout {
	w := s.w
	u := &rollout{
		w:        w,
		machines: s.members,
		r:        rand.New(rand.NewPCG(w.draws.at(forUsersFile, 0, 0), 0)),
		latest:   usersVersion{file: 1, password: 1},
		checker:  newUsersChecker(w),
	}
	for _, m := range u.machines {
		m.users.usersVersion = u.latest
	}
	u.within(longestReleaseGap, u.release)
	u.within(time.Second, u.breakFile) // often before the cluster is created
	w.At(w.plan.QuietAtNanos, u.finish)
	return u
}

// within calls do after a random delay, unless the quiet period has begun by then.
func (u *rollout) within(longest time.Duration, do func()) {
	if at := u.w.Now() + u.r.Int64N(int64(longest)); at < u.w.plan.QuietAtNanos {
		u.w.At(at, do)
	}
}

// release changes the users file, the password or both. One release in three is sent to only a minority of the machines.
func (u *rollout) release() {
	change := u.r.IntN(4)
	if change != 0 {
		u.latest.file++
	}
	if change <= 1 {
		u.latest.password++
	}
	version := u.latest
	recipients := u.r.Perm(len(u.machines))
	if u.r.IntN(3) == 0 {
		recipients = recipients[:(len(recipients)-1)/2]
	}
	spread := oneOf(u.r, time.Second, longestDelivery/2, longestDelivery)
	for _, i := range recipients {
		u.within(spread, func() { u.deliver(u.machines[i], version) })
	}
	u.w.after(shortestReleaseGap, func() { u.within(longestReleaseGap-shortestReleaseGap, u.release) })
}

func (u *rollout) deliver(m *machine, v usersVersion) {
	next := m.users
	next.usersVersion = usersVersion{file: max(next.file, v.file), password: max(next.password, v.password)}
	u.update(m, next)
}

// breakFile makes one file unusable for a while, usually on the leader.
func (u *rollout) breakFile() {
	m := oneOf(u.r, u.machines...)
	if u.r.IntN(3) > 0 && u.w.leader != nil {
		m = u.w.leader
	}
	broken := oneOf(u.r, usersFileName, usersFileName, appPasswordFile, appPasswordFile, rootPasswordFile)
	u.update(m, usersCopy{usersVersion: m.users.usersVersion, broken: broken})
	u.within(longestBreakage, func() { u.update(m, usersCopy{usersVersion: m.users.usersVersion}) })
	u.within(3*longestBreakage, u.breakFile)
}

// finish gives the machines the latest version. If the cluster has been created, one of them often keeps its files, or gets a version
// that no other machine has.
func (u *rollout) finish() {
	exception := oneOf(u.r, u.machines...)
	for _, m := range u.machines {
		switch {
		case m != exception || !u.w.created || u.r.IntN(3) == 0:
			u.update(m, usersCopy{usersVersion: u.latest})
		case u.r.IntN(2) == 0:
			u.update(m, usersCopy{usersVersion: usersVersion{file: u.latest.file + 1, password: u.latest.password + 1}})
		}
	}
}

// update replaces the files of a machine. Only a process with the setting reads them, so other machines get them at their next start.
func (u *rollout) update(m *machine, next usersCopy) {
	if next == m.users {
		return
	}
	m.users = next
	text := fmt.Sprintf("version %d, with password %d", next.file, next.password)
	if next.broken != "" {
		text += "; " + next.broken + " is unusable"
	}
	u.w.log(m.Name, "users-file", text)
	if m.proc != nil && m.proc.hasUsersFile {
		u.install(m)
	}
}

// install writes the files of a machine to its disk.
func (u *rollout) install(m *machine) {
	write := func(name, text string, unusable []byte) {
		contents := []byte(text)
		if m.users.broken == name {
			contents = unusable
		}
		m.Disk.Install(name, contents)
	}
	text := usersText(m.users.file)
	write(usersFileName, text, []byte(text+"groups: []\n"))
	write(rootPasswordFile, jepsen.Root+"\n", nil)
	write(appPasswordFile, appPassword(m.users.password)+"\n", nil)
	u.checker.noteCopy(m)
}

// getsUsersFile reports whether the next process of a machine has the setting. Members of other clusters do not.
func (m *machine) getsUsersFile() bool {
	w := m.w
	isOurs := !m.mayExit && !m.isForeign() && (m.node == nil || m.node.intendedCluster == "")
	return w.rollout != nil && isOurs && (w.plan.StartsClosed() || w.created)
}

// addAuthSettings adds the settings with which a member's next process expects authentication.
func (m *machine) addAuthSettings(overrides note.Overrides) {
	switch {
	case m.getsUsersFile():
		overrides["UsersFile"] = "/" + usersFileName
	case !m.mayExit && m.w.plan.StartsClosed():
		overrides["InitialRootPassword"] = jepsen.Root
	}
}
