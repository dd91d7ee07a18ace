//go:build !unix

package filelock

import (
	"errors"
	"os"
)

// flock fails, because only nodes and local farms take locks, and they do not run on this system.
func flock(*os.File, Mode) error { return errors.ErrUnsupported }
