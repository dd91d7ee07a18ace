package named

import (
	"io/fs"
	"syscall"
)

func identify(info fs.FileInfo) (inode uint64, changed int64) {
	s := info.Sys().(*syscall.Stat_t)
	return s.Ino, s.Ctimespec.Nano()
}
