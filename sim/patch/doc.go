// Package patch changes source files for one build without changing the tree.
//
// An Edit applies exactly at its place, or the build fails. The bytes of the built file do not
// depend on where the changed sources are stored.
//
// The go command gets changed files by an overlay. It accepts one for our own files and for those
// of GOROOT, but not for the module cache. So a module there is moved: a copy of go.mod has a
// replace line for it. This points to a directory of our module that exists only in the overlay,
// where each file is the one from the cache or a changed copy. So the path of the replacement,
// which becomes part of the built file, is the same on every machine. A GOROOT in the module cache
// is reached through a symbolic link.
//
// Changes that are meant to stay belong into the sources.
package patch
