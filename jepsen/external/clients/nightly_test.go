//go:build nightly

package clients

func init() { alsoOnEtcd = true }
