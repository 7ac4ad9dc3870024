//go:build !unix

package diskspace

import "errors"

// Read is not implemented on this platform.
func Read(string) (Space, error) { return Space{}, errors.ErrUnsupported }
