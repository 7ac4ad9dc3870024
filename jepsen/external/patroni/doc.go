// Package patroni runs a PostgreSQL cluster under Patroni with a store, and kills members of the
// store.
//
// [Run] starts three members and, beside each of them, a PostgreSQL with its Patroni, which uses
// the store by etcd's v2 API. Again and again a member comes back at the moment at which another
// one is killed. A majority of the members runs all the time, so the primary must not change. The
// report fails if a Patroni demoted or promoted a node, or if the primary's process has ended.
//
// With [Config.Secured] members and clients use TLS, and Patroni has a user who may write only its own keys.
//
// Debian's packages patroni and postgresql are required. This is not a test of Patroni or
// PostgreSQL.
package patroni
