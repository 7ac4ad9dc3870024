//go:build gate && programs

package simtest

import "testing"

// This test downloads and compiles several large servers, so it has a tag of its own. "make nightly" runs it.
func TestRealPrograms(t *testing.T) { runScripts(t, "testdata/nightly") }
