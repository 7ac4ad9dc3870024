//go:build nightly

package main

import "testing"

// TestScriptsWithOtherServersPass runs the scripts that start etcd 3.4 or rclone's S3 server.
func TestScriptsWithOtherServersPass(t *testing.T) { runLive(t, "testdata/other_servers") }
