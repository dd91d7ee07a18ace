//go:build !unix

package folder

import "errors"

// These systems run only nodes in memory, which have no folder.

func statFileSystem(string) (free, size uint64, err error) { return 0, 0, errors.ErrUnsupported }

func checkWriteAccess(string) error { return errors.ErrUnsupported }
