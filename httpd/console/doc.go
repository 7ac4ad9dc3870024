// Package console serves the web console at /ui, and the read-only endpoints that it adds to the HTTP API: /v1/overview
// and /v1/browse. The console makes all changes through the other APIs, with the user's own credentials. See
// docs/guides/console.md.
//
// The console's source is in the web directory. The build output in dist is committed, so building needs only Go.
// Run "make console" after changing the source.
package console
