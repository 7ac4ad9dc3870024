package lease_test

import (
	"fmt"

	"holdfast/kernel/lease"
)

// Example renews a lease of 10 seconds after 4 seconds.
func Example() {
	const second = 1e9
	table := lease.New()
	granted, _ := table.Grant(lease.Lease{ID: 7, TTL: 10}, 0)
	fmt.Println(granted.Remaining(4*second), table.Renew(7, 4*second).Remaining(4*second))
	// Output: 6 10
}
