//go:build linux

package main

import (
	"bytes"
	"io"
	"os"

	"github.com/urfave/cli/v3"
)

// linuxCommands returns the commands that require Linux, because they inject faults or measure resource usage.
func linuxCommands() []*cli.Command {
	return []*cli.Command{
		runCommand(), hostileCommand(),
	}
}

// writeTable writes a report to the named file. If rendering fails, an existing file is left unchanged.
func writeTable(name string, write func(io.Writer) error) error {
	var page bytes.Buffer
	if err := write(&page); err != nil {
		return err
	}
	return os.WriteFile(name, page.Bytes(), 0o644)
}
