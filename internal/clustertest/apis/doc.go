// Package apis provides the usual server for package clustertest. It is separate because the tests of the APIs import
// that package.
package apis
