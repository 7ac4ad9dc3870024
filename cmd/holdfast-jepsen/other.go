//go:build !linux

package main

import "github.com/urfave/cli/v3"

// linuxCommands returns nil on systems other than Linux.
func linuxCommands() []*cli.Command { return nil }

// attackIfChild does nothing, because the hostile command requires Linux.
func attackIfChild() {}
