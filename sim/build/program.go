package build

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	gobuild "go/build"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Program compiles a main package with the go command, and returns the module for engine.NewRuntime. pkg is either a
// directory in any Go module, such as "./server" or "../other/cmd/server", or an import path that the current module
// can resolve. Errors wrap [ErrFailed] and include the compiler's output.
func Program(ctx context.Context, pkg string) ([]byte, error) {
	options := Options{Package: pkg}
	if gobuild.IsLocalImport(pkg) || filepath.IsAbs(pkg) {
		options = Options{Package: ".", Dir: pkg}
	}
	imports, err := options.dependencies(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrFailed, pkg, err)
	}
	if slices.Contains(imports, sockaddr.Module) {
		options.Edits = append(options.Edits, sockaddr)
	}
	dir, err := os.MkdirTemp("", "holdfast-program")
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFailed, err)
	}
	defer os.RemoveAll(dir)
	options.Out = filepath.Join(dir, "program.wasm")
	if err := Guest(ctx, options); err != nil {
		return nil, err
	}
	module, err := os.ReadFile(options.Out)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFailed, err)
	}
	return module, nil
}

// dependencies returns the packages that the guest imports, directly or indirectly. It rejects a library, for which go
// build would silently write an archive.
func (b *Options) dependencies(ctx context.Context) ([]string, error) {
	cmd := exec.CommandContext(ctx, "go", "list", "-buildvcs=false", "-f", `{{.Name}} {{join .Deps " "}}`, b.Package)
	cmd.Dir = b.Dir
	cmd.Env = append(os.Environ(), guestEnv...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w\n%s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	imports, isMain := strings.CutPrefix(string(out), "main ")
	if !isMain {
		return nil, errors.New("not a main package; specify the package that contains func main")
	}
	return strings.Fields(imports), nil
}
