// Package invariant runs assertions in tests and in the simulator. In production, an assertion costs one branch.
//
// A component that caches, counts, indexes or duplicates a value has a verify method, which recomputes the value from its
// source. The component passes that method to [Check] after significant transitions. A verify method must hold under every
// schedule and fault, and must neither modify state nor wait for I/O.
package invariant
