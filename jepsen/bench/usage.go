package bench

import (
	"errors"
	"io/fs"
	"path/filepath"
	"time"
)

// diskUnit is the unit of recordDiskWrites.
const diskUnit = "bytes/user byte"

// cpuDuring returns the CPU time that all members use while f runs.
func (s *store) cpuDuring(f func() error) (time.Duration, error) {
	t := s.target()
	before, err := t.cpuTime()
	if err := errors.Join(err, f()); err != nil {
		return 0, err
	}
	after, err := t.cpuTime()
	return after - before, err
}

// recordCPU adds the CPU time of all members while f runs to row, in milliseconds per operation.
func (s *store) recordCPU(row *Row, operations int, f func() error) error {
	cpu, err := s.cpuDuring(f)
	if err != nil {
		return err
	}
	row.add(s.side, milliseconds(cpu)/float64(operations))
	return nil
}

// recordDiskWrites adds the bytes that an average member writes to disk while f runs to row, divided by userBytes.
func (s *store) recordDiskWrites(row *Row, userBytes int64, f func() error) error {
	before, err := s.bytesWritten()
	if err := errors.Join(err, f()); err != nil {
		return err
	}
	after, err := s.bytesWritten()
	if err != nil {
		return err
	}
	row.add(s.side, float64(after-before)/float64(len(s.Members))/float64(userBytes))
	return nil
}

func (s *store) bytesWritten() (sum int64, err error) {
	for _, m := range s.Members {
		written, err := m.BytesWritten()
		if err != nil {
			return 0, err
		}
		sum += written
	}
	return sum, nil
}

// recordPeak adds the highest resident memory of any member since its start to row, divided by dataBytes.
func (s *store) recordPeak(row *Row, dataBytes int64) error {
	var peak int64
	for _, m := range s.Members {
		u, err := m.Usage()
		if err != nil {
			return err
		}
		peak = max(peak, u.Peak)
	}
	row.add(s.side, float64(peak)/float64(dataBytes))
	return nil
}

// largestDataDir returns the size of the largest data directory in bytes. It skips files that are removed meanwhile.
func (s *store) largestDataDir() (largest int64) {
	for _, m := range s.Members {
		var size int64
		_ = filepath.Walk(m.DataDir, func(_ string, info fs.FileInfo, err error) error { // never fails
			if err == nil {
				size += info.Size()
			}
			return nil
		})
		largest = max(largest, size)
	}
	return largest
}
