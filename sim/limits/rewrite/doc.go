// Package rewrite instruments the guest's source code so that runs can override the store's limits. See package limits.
package rewrite
