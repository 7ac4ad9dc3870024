package jepsen

// Checkers returns all checkers. A violation reported by one checker may cause findings in later checkers.
func Checkers() []Checker {
	return []Checker{
		{"invariants", checkInvariants},
		{"members", checkMembers},
		{"rights", checkPermissions},
		{"order", checkOrder},
		{"backups", checkBackups},
		{"in-order", checkInOrder},
		{"watch", checkWatch},
		{"ttl", checkTTL},
		{"local-reads", checkLocalReads},
		{"linearizable", checkLinearizable},
		{"answers", checkResponses},
		{"unanswered", checkUnanswered},
		{"service", checkService},
	}
}
