package simtest_test

import (
	"fmt"
	"strconv"

	"holdfast/sim/simtest"
)

// A model of a counter, whose clients print "call NAME add" or "call NAME get", and then "ok VALUE". For a complete test,
// see docs/examples/register.
func ExampleModel() {
	var counter simtest.Model = func(state, input string) (next, output string) {
		n, _ := strconv.Atoi(state) // the initial state is empty, which means 0
		if input == "add" {
			n++
		}
		return strconv.Itoa(n), strconv.Itoa(n)
	}

	state := ""
	for _, input := range []string{"get", "add", "add", "get"} {
		var output string
		state, output = counter(state, input)
		fmt.Println(input, output)
	}
	// Output:
	// get 0
	// add 1
	// add 2
	// get 2
}
