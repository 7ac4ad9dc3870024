//go:build wasip1

// Package syscall holds the files that package build adds to the standard syscall package, with a part of Linux's API. Programs
// get the same package in place of golang.org/x/sys/unix. Whatever a function cannot do must be an error.
//
// This file is not added.
package syscall
