//go:build nightly

package console

func init() { allBrowserTests = true }
