package sorted_test

import (
	"fmt"

	"holdfast/kernel/sorted"
)

// A copy is not affected by later changes to the original.
func Example() {
	m := sorted.NewMap[string, int]()
	m.Set("b", 2)
	m.Set("a", 1)
	before := m.Copy()
	m.Delete("a")
	fmt.Println(before.Values(), m.Values())
	// Output: [1 2] [2]
}
