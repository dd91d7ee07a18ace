//go:build !linux && !darwin

package catalog

import (
	"io/fs"
	"syscall"
)

// identityOf returns the identity of the file that st describes.
func identityOf(_ string, st fs.FileInfo) identity {
	return identity{Inode: st.Sys().(*syscall.Stat_t).Ino}
}
