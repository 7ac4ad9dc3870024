// Package etcdfile converts between a store and etcd's database file, which is also the format of "etcdctl snapshot save".
//
// The file is a bbolt database. These are its buckets, as in etcd's package server/storage/schema:
//
//	key        every version that has not been compacted, by revision; a deletion is a tombstone
//	meta       the applied log index, the compacted revision and the version of the schema
//	lease      the leases, by ID
//	auth       whether authentication is enabled
//	authUsers  the users, with bcrypt password hashes
//	authRoles  the roles and their permissions
//	holdfast   everything else in a Holdfast store, as a kernel snapshot without v3 keys; etcd ignores it
//
// A snapshot ends with the SHA-256 of the database. The file member/snap/db in a data directory does not.
//
// Only the tests use the bbolt library. [Read] cannot, because bbolt trusts the pages that it maps: a damaged file can make
// it crash, or recurse until the memory is exhausted. [Write] cannot, because bbolt writes only to files, and a temporary
// file as large as the store delays the syncs of the Raft log.
package etcdfile
