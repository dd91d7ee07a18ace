//go:build !linux

package program

import "os"

// newArea is never called, because programs run only on Linux.
func newArea() (*os.File, []byte) { return nil, nil }
