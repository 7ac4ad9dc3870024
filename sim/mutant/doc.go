// Package mutant tests the simulator by injecting known bugs into the guest, one at a time. A passing simulation is
// meaningful only if the simulator detects these bugs.
//
// A mutant is a patch file. Those in [All] reproduce a bug of Holdfast or a similar store, or are the only test of a
// checker. [Load] reads any other. A patch that no longer applies to the production source fails the build. A
// [Campaign] runs seeds against one mutant until a run fails or the budget is exhausted. [WriteTable] reports the
// results, including mutants that survived.
//
// If production code has several defenses against a bug, the mutant removes all of them. Some Raft bugs require
// duplicate messages, which the transport never sends, so those mutants also patch the transport.
//
// Environmental faults, such as partitions, are not mutants; the simulator injects those itself.
package mutant
