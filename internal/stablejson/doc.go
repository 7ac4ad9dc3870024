// Package stablejson wraps encoding/json for API responses, which must not depend on the Go release that compiled the
// server. Go 1.27 changed the text of decoding errors, the field paths in them, and the encoding of invalid UTF-8.
//
// Syntax errors have no position, because the releases count offsets differently.
package stablejson
