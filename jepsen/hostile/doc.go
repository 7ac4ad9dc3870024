// Package hostile attacks a real daemon with abusive clients and measures the effects.
//
// Each [Case] runs against new processes. It counts the responses to the attacker, and samples the
// daemon's goroutines, file descriptors and resident memory before the attack, during it, and five
// seconds after the attacker has disconnected. A case fails if a response is missing or unexpected,
// resources are not released, a well-behaved client is not served promptly and correctly, or the
// daemon exits, panics or floods its log.
//
// The limits are generous, because this is not a benchmark. The simulator covers peers that follow
// the protocol but send false data. The package requires Linux.
package hostile
