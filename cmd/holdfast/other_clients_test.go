//go:build gate

package main

import "testing"

// TestThirdPartyClientScriptsPass runs the scripts that need curl, etcdctl or rclone.
func TestThirdPartyClientScriptsPass(t *testing.T) { runLive(t, "testdata/other_clients") }
