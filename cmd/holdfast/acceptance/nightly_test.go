//go:build unix && nightly

package acceptance_test

// Add the cases that start etcd 3.4.
func init() {
	alsoOnEtcd = true
	docPages = append(docPages, docPage{path: "docs/guides/migration.md", setup: defaultAddresses})
}
