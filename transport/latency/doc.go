// Package latency estimates how long a recurring operation takes, such as a disk write or a network round trip, so that
// timeouts can follow a slow environment and return to normal afterward.
package latency
