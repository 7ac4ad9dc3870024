//go:build !linux

package engine

func moveCodeToLargePages() {}
