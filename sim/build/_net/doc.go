//go:build wasip1

// Package net holds the files that package build adds to the standard net package of a guest. They implement TCP, UDP
// and host name lookups with the host functions of package engine, and do not compile on their own.
//
// Deadlines, CloseWrite and syscall.RawConn work as on real sockets. Socket options and the local address of a TCP dial
// are ignored. Unix sockets, raw IP sockets, control messages, CloseRead and other DNS records are not supported.
package net
