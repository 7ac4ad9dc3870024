package program

import (
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
)

// Version is the current or next release. It is defined in the source rather than by linker flags, so that builds are
// reproducible.
const Version = "0.1.0"

// APIVersion lists the etcd API versions that the server and the client commands support.
const APIVersion = "2, 3"

// PrintVersion writes the program's version, the API version, the revision and the Go version to w.
func PrintVersion(w io.Writer, name string) error {
	_, err := fmt.Fprintf(w, "%s version: %s\nAPI version: %s\nrevision: %s\n%s\n",
		name, Version, APIVersion, Revision(), runtime.Version())
	return err
}

// Revision returns the commit that was built, with the suffix "-dirty" if there were uncommitted changes, or "unknown"
// outside version control.
func Revision() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	name, suffix := "unknown", ""
	for _, setting := range info.Settings {
		switch {
		case setting.Key == "vcs.revision":
			name = setting.Value
		case setting.Key == "vcs.modified" && setting.Value == "true":
			suffix = "-dirty"
		}
	}
	return name + suffix
}
