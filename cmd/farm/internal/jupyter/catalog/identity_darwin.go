package catalog

import (
	"io/fs"
	"syscall"
)

// identityOf returns the identity of the file that st describes.
func identityOf(_ string, st fs.FileInfo) identity {
	sys := st.Sys().(*syscall.Stat_t)
	return identity{Inode: sys.Ino, Born: sys.Birthtimespec.Nano()}
}
