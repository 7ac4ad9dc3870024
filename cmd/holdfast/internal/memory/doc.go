// Package memory returns unused memory to the operating system when the member
// has become idle.
//
// Go collects garbage when the heap has doubled, or after two minutes. When many
// clients disconnect at once, the heap stops growing. So their stacks, buffers and
// request bodies stay allocated for minutes. Objects in a sync.Pool stay for one more
// collection. Then the runtime returns the free memory slowly, with one hundredth of
// a CPU. On a machine that other programs share, this looks like a memory leak.
//
// [ReleaseWhenIdle] runs a garbage collection and returns the free memory when there
// is no load and enough to gain. After many clients have disconnected it collects
// twice, because of the pools. A collection takes CPU time in proportion to the size
// of the store. So the longer the last one took, the more there must be to gain, or
// the longer it waits.
//
// The member counts as idle when the runtime does not collect garbage by itself and
// less than a megabyte per second is allocated, which is some hundred requests.
//
// This package does not limit memory under load. Package limits does that.
package memory
