package bundle

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

func identify(info fs.FileInfo) (device, inode uint64, changed int64) {
	s := info.Sys().(*syscall.Stat_t)
	return uint64(s.Dev), s.Ino, s.Ctimespec.Nano()
}

func syncFileSystem(*os.File) error { return errors.ErrUnsupported }

func startWriting(*os.File) {}
