package etcdv2

import "holdfast/jepsen"

// Checkers returns the v2 checkers. A violation reported by one checker may cause findings in later checkers.
func Checkers() []jepsen.Checker {
	return []jepsen.Checker{
		{Name: "permissions", Check: checkPermissions},
		{Name: "order", Check: checkOrder},
		{Name: "backups", Check: checkBackups},
		{Name: "in-order", Check: checkInOrder},
		{Name: "watch", Check: checkWatch},
		{Name: "ttl", Check: checkTTL},
		{Name: "local-reads", Check: checkLocalReads},
		{Name: "linearizable", Check: checkLinearizable},
		{Name: "responses", Check: checkResponses},
		{Name: "unanswered", Check: checkUnanswered},
	}
}
