//go:build !linux

package process

import "os/exec"

// startBound starts cmd. On this platform, the child may outlive this process.
func startBound(cmd *exec.Cmd) error { return cmd.Start() }
