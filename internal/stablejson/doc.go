// Package stablejson decodes JSON with errors that are fit for an API's response. Those of encoding/json name Go types, and
// their text changes between Go releases.
package stablejson
