// Package archive reads and writes archives, which are backup files of the entire store. "holdfast snapshot save" and
// GET /v1/snapshot produce archives.
//
// An archive uses Consul's snapshot format, a gzipped tar of three files:
//
//	meta.json   a description of the archive, see [Meta]
//	state.bin   the state, in the snapshot encoding of package kernel
//	SHA256SUMS  the checksums of both, in the format of sha256sum(1)
//
// [Write] writes a consistent state while the member continues to apply entries. [Read] and [Verify] reject archives
// that are corrupt, truncated or in a different format. All three use little memory, regardless of the size of the
// store or the sizes declared in the archive.
//
// docs/internals/formats.md describes the format.
package archive
