//go:build !linux

package host

import "errors"

// mapArea is never called, because programs run only on Linux.
func mapArea() ([]byte, error) { return nil, errors.ErrUnsupported }
