// Package linktest creates link managers on an in-memory network, for tests of the packages that use links.
// The managers keep no standing links, and dial on demand.
package linktest
