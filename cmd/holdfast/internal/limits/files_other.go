//go:build !unix

package limits

func rlimitFiles() uint64 { return unknown }

func rlimitMemory() uint64 { return unknown }
