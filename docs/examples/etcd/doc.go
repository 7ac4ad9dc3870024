// Package etcd runs unmodified etcd in the simulator, and finds the data inconsistency of versions 3.5.0 to 3.5.2. After a
// kill, a member can skip a committed write, because it saved its applied index before it applied the entry. See
// https://github.com/etcd-io/etcd/issues/13766.
//
//	go test -v               # etcd 3.5.2 fails
//	ETCD=v3.5.3 go test -v   # the fix passes; add -timeout 30m on a slow machine
package etcd
