// Package antfly serves Antfly's cluster management API: status, secrets, and backups of tables. The paths are below
// /api/v1, and also below /db/v1, which later versions of Antfly use. Errors have the form {"error":"message"}. See
// docs/reference/antfly.md.
package antfly
