//go:build !linux && !darwin

package bundle

import (
	"errors"
	"io/fs"
	"os"
)

func identify(fs.FileInfo) (device, inode uint64, changed int64) { return 0, 0, 0 }

func syncFileSystem(*os.File) error { return errors.ErrUnsupported }

func startWriting(*os.File) {}
