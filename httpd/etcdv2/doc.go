// Package etcdv2 serves etcd's v2 API: keys, members, authentication, statistics and /version. It also serves the
// extensions below /v2, which are tokens, the quota and usage.
//
// The status, headers and body of each response are those of etcd 3.4, with a few exceptions; see
// docs/reference/etcd-v2.md and package jepsen/conform. Key requests are parsed by the rules of net/url and encoded by
// those of encoding/json, but use neither package, for speed.
package etcdv2
