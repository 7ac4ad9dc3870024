package main

import (
	"context"
	"fmt"
	"os"

	"holdfast/sim/patch"
)

const wazero = "github.com/tetratelabs/wazero"

var edits = []patch.Edit{
	{
		Module: wazero, File: "internal/engine/wazevo/frontend/lower.go",
		Old: "	builder.InsertInstruction(exitIfNZ)\n\n	// Load the value from memBase + extBaseAddr.\n",
		New: "	if runtime.GOOS != \"linux\" {\n		builder.InsertInstruction(exitIfNZ)\n	}\n",
	},
	{ // change the cache key, so that unpatched builds do not load this code
		Module: wazero, File: "internal/engine/wazevo/engine_cache.go",
		Old: "	s.Write(magic)\n",
		New: "	s.Write(magic)\n	s.Write([]byte(\"guard pages\"))\n",
	},
	{ // use huge pages for generated code, if available
		Module: wazero, File: "internal/platform/mmap_linux.go",
		Old: "	return unix.Mmap(-1, 0, size, prot, flag)\n",
		New: "	b, err := unix.Mmap(-1, 0, size, prot, flag)\n	_ = unix.Madvise(b, unix.MADV_HUGEPAGE)\n	return b, err\n",
	},
}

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
	flags, err := patch.Write(ctx, dir, patch.Sources{}, edits)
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
