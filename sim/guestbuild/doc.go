// Package guestbuild builds Holdfast's own guest. To the patches of package build, it adds the instrumentation of packages
// interrupt and limits/rewrite and, on request, mutants or coverage counters.
package guestbuild
