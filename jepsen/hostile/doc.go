// Package hostile attacks a real daemon with abusive clients and measures the effects.
//
// Each [Row] attacks a group of gRPC methods or HTTP routes in one manner, such as flooding, while
// authentication is enabled and the daemon's memory is limited. Together, the rows cover every
// method and route in every manner. A row fails if the daemon dies, or if another user's
// operations fail or are slow.
//
// The limits are generous, because this is not a benchmark. The simulator covers peers that follow
// the protocol but send false data. The package requires Linux.
package hostile
