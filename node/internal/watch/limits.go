package watch

// DefaultV3Bytes is the default of Limits.V3Bytes.
const DefaultV3Bytes = 128 << 20

// Limits limits the memory of the hubs. The zero value selects the defaults.
//
// The number of v2 watches has no limit here, because each one occupies a client connection, whose memory includes it.
type Limits struct {
	// V3Bytes is the memory for v3 watches. Clients share it as described for [holdfast/internal/fair.Pool].
	V3Bytes int
	// BufferShift is how often the backlogs and the event cache are halved, for a member with little memory.
	BufferShift uint
}
