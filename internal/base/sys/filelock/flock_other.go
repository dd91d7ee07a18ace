//go:build !unix

package filelock

import (
	"errors"
	"os"
)

func flock(*os.File, Mode, bool) error { return errors.ErrUnsupported }

func unlock(*os.File) error { return nil }
