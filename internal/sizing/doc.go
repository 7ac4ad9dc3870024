// Package sizing divides a member's memory. All amounts are in bytes.
//
// The heap has 32 parts. Buffers, watches and executing requests get 4 of them. The others depend on the size of the store:
//
//	                                       up to the base   twice the base
//	keys, and the v3 history beside them          8               16
//	the reserves of the v3 and v2 histories       3                3
//	clients                                      10                4
//	garbage, or a second copy of the data         7                5
//
// The base is the size of the store up to which nothing is lent to the keys. A member publishes it as kernel.Capacity.Memory,
// and the kernel allows twice as much from feature level 2. A second copy may also use the clients' parts beyond the last 4,
// which they rarely need.
package sizing
