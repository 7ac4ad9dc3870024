// Package archive reads and writes backup files of the store, which it calls
// archives. "holdfast snapshot save" writes one, and GET /v1/snapshot returns one.
//
// The format is that of Consul's snapshots, a gzip'd tar of three files:
//
//	meta.json   what the archive contains, see [Meta]
//	state.bin   the state, as package kernel encodes its snapshots
//	SHA256SUMS  the checksums of both, in the format of sha256sum(1)
//
// [Write] writes a consistent state while the member continues to apply entries.
// [Read] and [Verify] refuse archives that are damaged, truncated or in another form
// than this package writes. All three need little memory, whatever the size of the store, and
// whatever an archive claims about its size.
//
// docs/formats.md describes the format.
package archive
