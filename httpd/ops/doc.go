// Package ops serves the operations port: health checks, metrics, profiles and state hashes. None of its paths needs
// credentials. See docs/monitoring.md.
package ops
