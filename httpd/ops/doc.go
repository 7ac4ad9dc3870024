// Package ops serves the operations port: health checks, metrics, profiles and state hashes. None of its paths needs
// credentials. Like etcd, it also serves health checks, metrics and profiles on the client port, where profiles require
// the root role. See docs/guides/monitoring.md.
package ops
