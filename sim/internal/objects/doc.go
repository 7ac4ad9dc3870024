// Package objects is the object store that serves as the snapshot location of simulated clusters. The host keeps the
// objects in a [Store], and guests use them through a [Client].
package objects
