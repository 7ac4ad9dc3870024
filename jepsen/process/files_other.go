//go:build !linux

package process

import (
	"errors"
	"fmt"
)

// LimitFiles is supported only on Linux.
func (m *Node) LimitFiles(int64) error {
	return fmt.Errorf("limit the file size of %s: %w; run this on Linux", m.Name, errors.ErrUnsupported)
}
