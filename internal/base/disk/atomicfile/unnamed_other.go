//go:build !linux

package atomicfile

import (
	"errors"
	"io/fs"
	"os"
)

// openUnnamed reports that this system has no files without a name.
func openUnnamed(string, fs.FileMode) (*os.File, bool) { return nil, false }

func giveName(*os.File) error { return errors.ErrUnsupported }
