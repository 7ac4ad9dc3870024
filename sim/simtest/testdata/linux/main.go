//go:build linux

// Command linux checks system calls against Linux's documentation. It runs on Linux too, which checks its expectations. It
// prints "done", or panics at the first difference. Its argument is the name of a check.
package main

import (
	"errors"
	"fmt"
	"os"
)

func main() {
	map[string]func(){
		"locks": locks, "mappings": mappings, "large mappings": largeMappings, "anonymous mappings": anonymousMappings, "space": space,
		// These expect the simulated machine.
		"limits": limits, "growth": growth, "identity": identity, "lookups": lookups,
	}[os.Args[1]]()
	fmt.Println("done")
}

func must[T any](value T, err error) T {
	fails(err, nil)
	return value
}

func fails(err, want error) {
	if !errors.Is(err, want) {
		panic(fmt.Sprintf("got the error %v, want %v", err, want))
	}
}

func equal[T comparable](got, want T) {
	if got != want {
		panic(fmt.Sprintf("got %.100q, want %.100q", fmt.Sprint(got), fmt.Sprint(want)))
	}
}

func open(flags int) (*os.File, int) {
	f := must(os.OpenFile("file", os.O_CREATE|flags, 0o600))
	opened = append(opened, f)
	return f, int(f.Fd())
}

// opened keeps the garbage collector from closing files.
var opened []*os.File
