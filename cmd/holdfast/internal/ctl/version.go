package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"runtime"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
)

func versionCommand() *cli.Command {
	return &cli.Command{
		Name: "version", Category: cmdline.CategoryLocal,
		Usage: "print the version",
		Action: func(_ context.Context, cmd *cli.Command) error {
			if outputFormat(cmd) != cmdline.FormatJSON {
				return program.PrintVersion(cmd.Root().Writer, "holdfast")
			}
			document, err := json.Marshal(map[string]string{
				"holdfast": program.Version,
				"api":      program.APIVersion,
				"revision": program.Revision(),
				"go":       runtime.Version(),
			})
			if err != nil {
				return fmt.Errorf("encode version: %w", err)
			}
			return printRaw(cmd.Root().Writer, document)
		},
	}
}
