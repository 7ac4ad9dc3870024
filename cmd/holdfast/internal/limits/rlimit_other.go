//go:build unix && !linux

package limits

func rlimitMemory() uint64 { return unknown }
