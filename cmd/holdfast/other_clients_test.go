//go:build gate

package main

import "testing"

// TestOtherClients runs the scripts that need curl and etcdctl.
func TestOtherClients(t *testing.T) { runLive(t, "testdata/other_clients") }
