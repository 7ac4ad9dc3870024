package forge

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"

	"holdfast/kernel"
	"holdfast/node/backup/archive"
)

// OtherLineage returns a copy of the archive that appears to come from another cluster. Only the lineage differs, so
// the checkers can still derive its keys, users and roles from this cluster's history.
func OtherLineage(original []byte) ([]byte, error) {
	var raw []byte
	meta, err := archive.Read(bytes.NewReader(original), func(_ archive.Meta, from io.Reader) (err error) {
		raw, err = io.ReadAll(from)
		return err
	})
	if err != nil {
		return nil, err
	}
	state, err := kernel.LoadSnapshot(bytes.NewReader(raw))
	if err != nil {
		return nil, err
	}
	// The header is followed by blocks, each prefixed with its length and checksum; see docs/internals/formats.md.
	lineage := state.Lineage()
	for block := raw[len("HOLDFAST")+1:]; len(block) > 0 && lineage != (kernel.Lineage{}); {
		records := block[8:][:binary.BigEndian.Uint32(block)]
		if i := bytes.Index(records, lineage[:]); i >= 0 {
			records[i]++
			binary.BigEndian.PutUint32(block[4:], crc32.Checksum(records, crc32.MakeTable(crc32.Castagnoli)))
			break
		}
		block = block[8+len(records):]
	}
	if state, err = kernel.LoadSnapshot(bytes.NewReader(raw)); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = archive.Write(&out, state.Snapshot(), meta, nil)
	return out.Bytes(), err
}
