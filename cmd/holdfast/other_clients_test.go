//go:build gate

package main

import "testing"

// TestOtherClients runs the scripts that need curl, etcdctl or rclone.
func TestOtherClients(t *testing.T) { runLive(t, "testdata/other_clients") }
