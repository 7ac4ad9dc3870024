package mistakes

import (
	"slices"

	"holdfast/jepsen/process"
)

func swapped(s *stage) {
	n1, n2, n3 := s.trio()
	var k keys
	s.write(&k, n1, 50)
	s.stop(n1, n2)
	swap := func() {
		s.move(n1.DataDir, n1.DataDir+".moved")
		s.move(n2.DataDir, n1.DataDir)
		s.move(n1.DataDir+".moved", n2.DataDir)
		s.start(n1, n2)
	}
	swap()
	for _, m := range these(n1, n2) {
		s.refused(m, otherMember...)
	}
	swap()
	s.write(&k, n1, 1)
	s.compare(&k, n1, n2, n3)
}

func cloned(s *stage) {
	n1, n2, n3 := s.trio()
	var k keys
	s.write(&k, n1, 50)
	s.stop(n3)
	clone := s.member("clone")
	clone.Name = n3.Name
	clone.Extra = listOf(n1, n2, clone)
	s.copyDir(n3.DataDir, clone.DataDir)
	// Nobody can tell the two apart. The one that comes first keeps the place, until it is down: then the copy
	// takes the place, and has to be stopped.
	s.start(n3)
	s.ready(n3)
	s.start(clone)
	all := these(n1, n2, n3)
	for range 3 {
		leader := s.killLeader(all)
		i := slices.Index(all, leader)
		s.write(&k, all[(i+1)%len(all)], 20)
		s.start(leader)
		if leader == n3 {
			s.stop(clone)
		}
		s.ready(leader)
		if leader == n3 {
			s.votes(n3) // it has no vote while it takes its place back, and two voters cannot spare the next leader
			s.start(clone)
		}
	}
	s.says(these(clone), otherAddress...)
	s.compare(&k, all...)
}

// oldCopy replaces the directory of the second of three members by an old copy and stops all of
// them. Only the first has the last acknowledged writes, because the third was down.
func (s *stage) oldCopy(k *keys) (n1, n2, n3 *process.Member) {
	n1, n2, n3 = s.trio()
	s.write(k, n1, 50)
	s.stop(n2)
	s.copyDir(n2.DataDir, n2.DataDir+".old")
	s.start(n2)
	s.ready(n2)
	s.stop(n3)
	s.write(k, n1, 100)
	s.stop(n1, n2)
	s.move(n2.DataDir, n2.DataDir+".newest")
	s.move(n2.DataDir+".old", n2.DataDir)
	return n1, n2, n3
}

func oldCopySeen(s *stage) {
	var k keys
	n1, n2, n3 := s.oldCopy(&k)
	// At first the member with all entries leaves the election to the others.
	flags := n1.Extra
	n1.Extra = append(flags[:len(flags):len(flags)], "--election-timeout", "50000")
	s.start(n1)
	s.listens(n1)
	s.start(n2, n3)
	s.says(these(n2, n3), notStanding...)
	s.stop(n1)
	n1.Extra = flags
	s.start(n1)
	s.compare(&k, n1, n2, n3)
}

// oldCopyUnseen shows the limit: no member that could notice is running. The acknowledged writes
// are still in the directories that were not deleted.
func oldCopyUnseen(s *stage) {
	var k keys
	n1, n2, n3 := s.oldCopy(&k)
	s.start(n2, n3)
	s.ready(n2, n3)
	s.start(n1)
	s.says(these(n1), forgotten...)
	s.step(s.clear)
	s.move(n2.DataDir, n2.DataDir+".old")
	s.move(n2.DataDir+".newest", n2.DataDir)
	s.start(n1, n2)
	s.compare(&k, n1, n2)
}

func reusedAddress(s *stage) {
	n1, n2, n3 := s.trio()
	var k, others keys
	s.write(&k, n1, 50)
	s.stop(n3)
	x := s.member("x")
	x.PeerURL = n3.PeerURL
	x.Extra = append(listOf(x), "--initial-cluster-token", "another")
	s.start(x)
	s.write(&others, x, 9)
	s.restart(x) // for a higher term
	s.says(these(x), foreign...)
	s.says(these(n1, n2), foreign...)
	s.write(&k, n2, 1)
	s.compare(&k, n1, n2)
	s.compare(&others, x)
}
