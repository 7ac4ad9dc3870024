package cluster

import "holdfast/node/internal/datadir"

// This file exports the parts of package datadir that programs need in order to inspect a data directory.

// Errors about a data directory, which are returned wrapped with advice for the operator.
var (
	// ErrNotDataDirectory means that the data directory contains files that holdfast did not create.
	ErrNotDataDirectory = datadir.ErrNotDataDirectory
	// ErrInUse means that another process has locked the data directory.
	ErrInUse = datadir.ErrInUse
	// ErrDamaged means that raft/id is unreadable, or that either raft/id or the log is missing.
	ErrDamaged = datadir.ErrDamaged
	// ErrHasData is returned by [Restore] for a data directory that a node has already used.
	ErrHasData = datadir.ErrHasData
)

// TLSDir is the subdirectory of a data directory that holds the certificate that a node has generated for itself.
const TLSDir = datadir.TLSDir

// CheckDataDir runs the startup checks on a data directory without modifying it. inUse reports whether a running node
// has locked the directory, which is not an error.
func CheckDataDir(dir string) (inUse bool, err error) { return datadir.Check(dir) }

// HasMember reports whether dir contains the data of a member that has run before.
func HasMember(dir string) bool { return datadir.HasMember(dir) }

// OwnerFile returns the path of the file in dir with which an operator proves access to it. See package node/auth.
func OwnerFile(dir string) string { return datadir.OwnerFile(dir) }
