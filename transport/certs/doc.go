// Package certs loads and issues TLS certificates.
//
//   - [Store] holds the certificates for one port and reloads them when their files change.
//   - [Authority] is a minimal built-in certificate authority (CA).
//
// Connections follow these rules:
//
//   - The minimum version is TLS 1.2.
//   - Sessions are never resumed, so a revoked or untrusted certificate cannot open
//     new connections. [Store.Monitor] checks existing connections.
//   - If changed files are invalid, the previous certificates stay in use, the error is
//     logged, and the reload is retried every second. A valid CRL applies even then.
package certs
