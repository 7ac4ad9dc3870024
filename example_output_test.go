//go:build gate

package holdfast_test

// ExampleStart opens real ports, so only the gate runs it.
func ExampleStart_output() {
	ExampleStart()
	// Output: 2 <nil>
}
