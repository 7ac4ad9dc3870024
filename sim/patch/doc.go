// Package patch modifies source files for a single build without touching the working tree.
//
// If an [Edit] does not match, the build fails. The resulting binary does not depend on where the patched sources are
// stored.
//
// Patched files reach the go command through an overlay, which cannot replace files in the module cache. A patched
// dependency is therefore redirected, by a replace directive in a copy of go.mod, to a directory of the main module
// that exists only in the overlay. That path, which is embedded in the binary, is the same on every machine. A GOROOT
// in the module cache is accessed through a symbolic link.
package patch
