package consensus

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// freeUnused frees the disk space of the zeros at the end of a file, such as the unused part of a
// preallocated WAL segment. The size and content of the file do not change. If the file system does
// not support this, freeUnused does nothing.
func freeUnused(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	used, err := contentEnd(f, info.Size())
	if err != nil || used == info.Size() {
		return err
	}
	err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, used, info.Size()-used)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		return nil
	}
	return err
}
