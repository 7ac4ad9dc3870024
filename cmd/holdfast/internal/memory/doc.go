// Package memory decides when garbage is collected: [PaceCollector] under load, and
// [ReleaseWhenIdle] when the member becomes idle.
//
// Go collects garbage when the heap has grown enough, or after two minutes. When many
// clients disconnect together, the heap stops growing, so their stacks, buffers and
// request bodies stay allocated for minutes. Objects in a sync.Pool survive one more
// collection, and the runtime then releases free memory slowly, using 1% of a CPU.
// On a shared machine, this looks like a memory leak.
//
// [ReleaseWhenIdle] forces a garbage collection and releases free memory when the
// member is idle and enough memory can be reclaimed. After many clients have
// disconnected, it collects twice to empty the pools. The CPU cost of a collection
// is proportional to the size of the store, so the more expensive the previous
// collection was, the larger the required gain or the longer the delay.
//
// The member is idle when the runtime is not collecting garbage on its own and the
// allocation rate is below 1 MiB per second, or a few hundred requests.
//
// [Guard] is the last resort when the process is about to exceed its memory limit, which package limits determines.
// It also detects a fragmented heap.
package memory
