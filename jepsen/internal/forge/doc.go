// Package forge builds snapshot archives that the cluster under test cannot produce itself.
package forge
