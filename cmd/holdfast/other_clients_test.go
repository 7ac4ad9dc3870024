//go:build gate

package main

import "testing"

// TestScriptsWithOtherClients runs the scripts that need curl, etcdctl or rclone.
func TestScriptsWithOtherClients(t *testing.T) { runLive(t, "testdata/other_clients") }
