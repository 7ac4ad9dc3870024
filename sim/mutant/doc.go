// Package mutant tests the simulator by injecting known bugs into the guest, one at a time. A passing simulation is
// meaningful only if the simulator detects these bugs.
//
// Most mutants in [All] reproduce a bug of a similar store or, from M50 on, violate a guarantee that few checkers
// cover. Mutants patch the current production source, and a patch that no longer applies fails the build. A [Campaign]
// runs seeds against one mutant until a run fails or the budget is exhausted. [WriteTable] reports the results,
// including mutants that survived.
//
// If production code has several defenses against a bug, the mutant removes all of them. Some Raft bugs require
// duplicate messages, which the transport never sends, so those mutants also patch the transport.
//
// Environmental faults, such as partitions, are not mutants; the simulator injects those itself.
package mutant
