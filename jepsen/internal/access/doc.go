// Package access models users, roles and tokens as docs/security.md describes them. It uses only the data types of package
// kernel, so a bug in the store's own rules shows as a difference.
package access
