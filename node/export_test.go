package node

import "holdfast/node/internal/replica"

// ReplicaOf gives tests access to the replica below a member.
func ReplicaOf(m *Member) *replica.Replica { return m.replica }

// Confirmation gives tests access to the last transaction of a Campaign.
var Confirmation = confirmation
