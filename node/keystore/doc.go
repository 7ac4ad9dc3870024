// Package keystore stores secrets: values that are encrypted before they enter the log. The key is in a
// file of this member, and never in the replicated state. So snapshots, and the disks of members without the
// key, contain ciphertext only.
//
// The configuration of the agent refers to a secret by ${secret:name}. Expand replaces such a reference when
// the value is used. A secret that is not stored can come from the environment of the process.
//
// No error of this package contains the value of a secret or a key.
package keystore
