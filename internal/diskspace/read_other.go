//go:build !unix

package diskspace

import "errors"

// Read returns [errors.ErrUnsupported], because this platform has no statfs.
func Read(string) (Space, error) { return Space{}, errors.ErrUnsupported }
