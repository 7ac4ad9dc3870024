package clustertime

// Time is cluster time, in nanoseconds since the cluster was created. It is the only clock of
// the kernel. Entries advance it by the monotonic time that has passed on the leader, except while
// its disk is overdue. It never goes backwards.
type Time int64

// Second is one second of cluster time.
const Second Time = 1e9

// MaxTTLSeconds is 100 years, which keeps deadlines within int64 nanoseconds; see MaxDeadline.
const MaxTTLSeconds = 100 * 365 * 24 * 3600

// Cluster time stops at Max, after about 146 years, and MaxDeadline is the latest possible deadline. These bounds
// keep time arithmetic from overflowing int64.
const (
	Max         Time = 1 << 62
	MaxDeadline      = Max + MaxTTLSeconds*Second
)

// Clock converts deadlines to the TTLs and expiration times that clients see.
type Clock struct {
	Now Time
	// WallOffset is added to cluster time to get Unix nanoseconds. It follows the leader's wall clock to within a
	// second. It is only for display and does not decide when a node expires.
	WallOffset int64
}

// TTLSeconds returns the seconds until deadline as clients see them: rounded up, and zero or
// less if it has passed.
func (c Clock) TTLSeconds(deadline Time) int64 {
	left := deadline - c.Now
	seconds := left / Second
	if left%Second > 0 {
		seconds++
	}
	return int64(seconds)
}

// UnixNano returns the wall time at which deadline is expected, in nanoseconds since 1970.
func (c Clock) UnixNano(deadline Time) int64 { return int64(deadline) + c.WallOffset }
