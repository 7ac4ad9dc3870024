// Package patroni checks that a PostgreSQL cluster managed by Patroni survives failures of the
// store's members.
//
// [Run] starts three members and three PostgreSQL servers, each with a Patroni instance that uses
// etcd's v2 or v3 API. It repeatedly restarts one member while killing another. A majority of the members
// is always running, so the primary must not change. The run fails if Patroni demotes or promotes
// a node, or if the primary's process exits. Afterward, a switchover and a failover must succeed.
//
// With [Config.Secured], members and clients use TLS, and Patroni can write only its own keys.
//
// [Start] runs only PostgreSQL and Patroni, for a store whose faults are injected elsewhere.
//
// The Debian packages patroni and postgresql are required.
package patroni
