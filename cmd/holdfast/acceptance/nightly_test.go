//go:build unix && nightly

package acceptance_test

// migrationSetup starts an etcd with a key in each API, and an empty Holdfast node.
const migrationSetup = defaultAddresses + `
etcd --data-dir source --enable-v2 --listen-client-urls http://127.0.0.1:12379 --advertise-client-urls http://127.0.0.1:12379 \
	--listen-peer-urls http://127.0.0.1:12380 >&2 &
holdfast agent >&2 &
holdfast status --wait
holdfast cert init
until etcdctl --endpoints http://127.0.0.1:12379 put color blue; do sleep 1; done
ETCDCTL_API=2 etcdctl --endpoints http://127.0.0.1:12379 set /config/size 3
`

// Add the cases that start etcd 3.4.
func init() {
	alsoOnEtcd = true
	docPages = append(docPages, docPage{path: "docs/guides/migration.md", setup: migrationSetup, replace: []string{
		"holdfast user add", "holdfast keygen | holdfast user add",
		"holdfast import http://10.0.0.9:2379", "echo | holdfast import http://{net}.1:12379",
		"Imported ...", "Imported 2 v2 keys and directories, 1 v3 keys and 0 leases.",
	}})
}
