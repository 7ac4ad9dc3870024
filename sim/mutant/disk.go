package mutant

import "holdfast/sim/patch"

var disk = []Mutant{
	{
		ID:    "M29",
		Fault: "entries are acknowledged without an fsync of the log",
		Known: "etcd#14370, jepsen.etcd's --unsafe-no-fsync",
		Edits: []patch.Edit{{
			File: "wal/append.go",
			Old: `		if err := l.tailFile.sync(); err != nil {
			return nil, fmt.Errorf("sync: %w", err)
		}
`,
			New: "",
		}},
	},
	{
		ID:    "M30",
		Fault: "a torn log tail is parsed as entries, with the missing bytes of the last record read as zeros",
		Known: "tidwall/wal v1.2.1, which reads a tail of zeros as empty entries",
		Edits: []patch.Edit{
			{
				File: "wal/scan.go",
				Old: `	case int64(width+n) > left:
		cause = "record extends beyond the end of the file"
`,
				New: `	case int64(width+n) > left:
		if left < int64(width+frameHeaderBytes) {
			cause = "record extends beyond the end of the file"
			break
		}
		name := segmentPath(scannedDir, s.first)
		s.fileSize = s.size + int64(width+n)
		if err := os.Truncate(name, s.fileSize); err != nil {
			return buf, err
		}
		return s.padded(name, int64(width), n, k)
`,
			},
			{
				File: "wal/scan.go",
				Old:  "// scanRecord reads the next record and either adds it or sets stopCause.\n",
				New: `var scannedDir string

func (s *segmentScan) padded(name string, width int64, n int, k frameKey) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	buf := make([]byte, n)
	if _, err := f.ReadAt(buf, s.size+width); err != nil {
		return nil, err
	}
	h, cause := decodeFrame(buf, k, s.first, s.size+width, s.next())
	if cause != "" {
		s.stopCause = cause
		return buf, nil
	}
	s.last = h
	s.offs = append(s.offs, uint32(s.size))
	s.size += width + int64(n)
	return buf, nil
}

// scanRecord reads the next record and either adds it or sets stopCause.
`,
			},
			{
				File: "wal/scan.go",
				Old:  "	s := segmentScan{segment: segment{first: first}}\n",
				New:  "	s := segmentScan{segment: segment{first: first}}\n	scannedDir = dir\n",
			},
			{
				File: "wal/frame.go",
				Old: `	case k.bodySum(frame[frameHeaderBytes:frameHeaderBytes+int(h.dataLen)], frame[frameHeaderBytes+int(h.dataLen):]) != h.bodySum:
		return frameHeader{}, "record data checksum mismatch"
`,
				New: "",
			},
		},
	},
	{
		ID:    "M31",
		Fault: "record checksums are not verified, so a flipped bit in the log goes undetected",
		Known: "jepsen.etcd's bitflip-wal; tidwall/wal v1.2.1, which has no checksums",
		Edits: []patch.Edit{
			{
				File: "wal/frame.go",
				Old: `	if le.Uint32(b[4:]) != k.headerSum(b, segment, pos) {
		return frameHeader{}, "record header checksum mismatch"
	}
`,
				New: "",
			},
			{
				File: "wal/frame.go",
				Old: `	case k.bodySum(frame[frameHeaderBytes:frameHeaderBytes+int(h.dataLen)], frame[frameHeaderBytes+int(h.dataLen):]) != h.bodySum:
		return frameHeader{}, "record data checksum mismatch"
`,
				New: "",
			},
		},
	},
	{
		ID:    "M53",
		Fault: "the log's durability hint is written before the log is synced to that position",
		Known: "synthetic: ordering of the durability hint",
		Edits: []patch.Edit{{
			File: "wal/append.go",
			Old: `		began := time.Now()
		if err := l.tailFile.sync(); err != nil {
`,
			New: `		early := watermark{index: entries[len(entries)-1].Index, segment: first, offset: size}
		if err := l.watermarkFile.put(early, l.storeCall); err != nil {
			return nil, err
		}
		began := time.Now()
		if err := l.tailFile.sync(); err != nil {
`,
		}},
	},
	{
		ID:    "M54",
		Fault: "corruption at the end of the log is truncated as a torn write, although the watermarks show that the data was synced",
		Known: "synthetic; found in several stores by Protocol-Aware Recovery for Consensus-Based Storage (FAST 2018)",
		Edits: []patch.Edit{
			{
				File: "wal/repair.go",
				Old:  "	if scan.watermark.segment > s.first {\n",
				New:  "	scan.watermark, s.proof = watermark{}, 0\n	if scan.watermark.segment > s.first {\n",
			},
		},
	},
	{
		ID:    "M64",
		Fault: "compaction also deletes the first segment that contains live entries",
		Known: "synthetic: off-by-one error",
		Edits: []patch.Edit{{
			File: "wal/truncate.go",
			Old:  "	for len(l.segs) > 1 && l.segs[0].next()-1 <= hi {\n",
			New:  "	for len(l.segs) > 1 && l.segs[0].first <= hi {\n",
		}},
	},
}
