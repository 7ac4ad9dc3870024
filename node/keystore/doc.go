// Package keystore stores secrets, which are values that are encrypted before they enter the log. The key is kept in a
// local file and is never replicated, so snapshots and other members' disks contain only ciphertext.
//
// The daemon's configuration refers to a secret as ${secret:name}. Expand replaces the reference when the value is
// used. A secret that is not stored can be supplied in an environment variable.
//
// Errors from this package never contain a secret's value or a key.
package keystore
