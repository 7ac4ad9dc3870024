// Package snapshotfile opens a snapshot of Holdfast or etcd from a path, a bucket or standard input. It decrypts, decompresses and
// converts the snapshot through unlinked temporary files.
package snapshotfile
