package main

import (
	"context"
	"fmt"
	"os"

	"holdfast/sim/patch"
)

func main() {
	if err := build(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "hostbuild:", err)
		os.Exit(1)
	}
}

func build(ctx context.Context, args []string) error {
	dir, err := os.MkdirTemp("", "holdfast-host")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	flags, err := patch.Write(ctx, dir, patch.Sources{}, append(edits, cacheKey()))
	if err != nil {
		return err
	}
	cmd := flags.Build(ctx, args...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go build: %w", err)
	}
	return nil
}
