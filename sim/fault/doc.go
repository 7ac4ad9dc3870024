// Package fault describes the faults that the simulator injects.
//
// A [Fault] is an [Action], such as a kill or a partition, a [Trigger] that determines when the action is performed,
// and a [Target] that determines which machines it affects. The three combine freely, and a fault can wait for another
// fault. For example, "isolate the leader, and then cut the power of the next member that writes a vote" is two faults.
//
// The package contains only data. Package plan draws faults from a seed, and package sim injects them.
package fault
