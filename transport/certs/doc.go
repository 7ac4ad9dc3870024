// Package certs reads the certificates for TLS, and makes them for who has none.
//
//   - [Store] has the certificates of one port. It reads its files again when they change.
//   - [Authority] is a small certificate authority of its own.
//
// Rules for connections:
//
//   - TLS 1.2 is the least version.
//   - A session is never resumed. So a certificate that is revoked, or whose authority is no longer trusted,
//     opens no new connection. Connections that are open stay open.
//   - If changed files cannot be used, the certificates from before stay in use, the log says why, and the files are
//     retried every second.
package certs
