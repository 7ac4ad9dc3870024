// Package migrate copies data from a running etcd into Holdfast.
//
// A [Source] keeps a copy of etcd's data in this process. At the cutover, [Copy.Prepare] converts the copy to a state, which
// is then restored. Ordinary writes could not preserve indices and revisions, on which resource versions, locks and
// conditional writes depend. The restore is also atomic, so an interrupted import leaves nothing to clean up.
package migrate
