// Package access models users, roles and tokens as described in docs/guides/security.md. It shares only data types with
// package kernel, so that the checkers can detect bugs in the kernel's authorization logic.
package access
