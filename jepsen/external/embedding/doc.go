// Package embedding tests the examples of docs/guides/go.md, from a module that imports Holdfast like any other.
package embedding
