package mistakes

// Scenario is one mistake.
type Scenario struct {
	// Name describes the mistake.
	Name string
	play func(*stage)
}

// Scenarios returns all scenarios.
func Scenarios() []Scenario {
	return []Scenario{
		{"two new members list one that has a cluster of its own", listsAnother},
		{"two new members list one that has a cluster of its own and is down; then it returns", listsOneThatIsDown},
		{"two of three lose their disks and are made anew with the old flags; the third returns, then an old disk", majorityMadeAnew},
		{"two members are started on each other's data directories", swapped},
		{"a copy of a member's directory runs at another address, while leaders are killed", cloned},
		{"a member gets an old copy of its directory back, which lacks what another was away for, too", oldCopySeen},
		{"the same, while the only one that has all is down; it returns, and then the newest directory", oldCopyUnseen},
		{"a member of another cluster takes over the address of one that is gone", reusedAddress},
	}
}

// Messages about a mistake and what to do about it.
var (
	otherCluster = []string{"belongs to another cluster", "use the same values on all members"}
	foreign      = []string{"belong to different clusters", "keep the members whose data you need, and add the others again"}
	otherMember  = []string{"the directory belongs to another member", "set --data-dir to this member's directory"}
	otherAddress = []string{"peer URL: this member is registered at", " instead of http://"}
	notStanding  = []string{"election: not campaigning", "start the members that have these entries"}
	forgotten    = []string{"old copy of its data directory", "see docs/troubleshooting.md"}
)

func listsAnother(s *stage) {
	a, b, c := s.member("a"), s.member("b"), s.member("c")
	b.Extra, c.Extra = listOf(a, b, c), listOf(a, b, c)
	var k keys
	s.start(a)
	s.write(&k, a, 9)
	for range 3 {
		s.start(b, c)
		for _, m := range these(b, c) {
			s.refused(m, otherCluster...)
		}
	}
	s.write(&k, a, 1)
	s.restart(a)
	s.compare(&k, a)
}

func listsOneThatIsDown(s *stage) {
	a, b, c := s.member("a"), s.member("b"), s.member("c")
	b.Extra, c.Extra = listOf(a, b, c), listOf(a, b, c)
	var alone, pair keys
	s.start(a)
	s.write(&alone, a, 9)
	s.stop(a)
	s.start(b, c)
	s.write(&pair, b, 9)
	for range 2 {
		s.restart(b, c)
	}
	s.start(a)
	s.says(these(a), foreign...)
	s.write(&alone, a, 1)
	s.write(&pair, c, 1)
	s.restart(a)
	s.compare(&alone, a)
	s.compare(&pair, b, c)
}

func majorityMadeAnew(s *stage) {
	n1, n2, n3 := s.trio()
	var old, made keys
	s.write(&old, n1, 50)
	s.stop(n1, n2, n3)
	s.move(n1.DataDir, n1.DataDir+".old")
	s.move(n2.DataDir, n2.DataDir+".old")
	s.start(n1, n2)
	s.write(&made, n1, 9)
	s.restart(n1, n2)

	s.start(n3)
	s.says(these(n3), foreign...)
	s.says(these(n1, n2), foreign...)
	s.compare(&made, n1, n2)

	// With one of the old disks the old cluster has a majority again.
	s.stop(n1)
	s.move(n1.DataDir, n1.DataDir+".new")
	s.move(n1.DataDir+".old", n1.DataDir)
	s.start(n1)
	s.compare(&old, n1, n3)

	// And the new one with the new disk.
	s.stop(n1)
	s.move(n1.DataDir, n1.DataDir+".old")
	s.move(n1.DataDir+".new", n1.DataDir)
	s.start(n1)
	s.compare(&made, n1, n2)
}
