// Package timing decides how long a member waits, and whether it is well.
//
// All rules are in assess.go: [Assess] is a pure function from measured [Facts] to timeouts, readiness and warnings. A
// [Monitor] measures the disk and the CPU, and publishes the current [Assessment].
package timing
