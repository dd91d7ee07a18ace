//go:build !unix

package disk

import (
	"errors"
	"os"
)

func flock(*os.File, LockMode, bool) error { return errors.ErrUnsupported }

func unlock(*os.File) error { return nil }
