package catalog

import (
	"io/fs"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// identityOf returns the identity of the file at path, which st describes.
func identityOf(path string, st fs.FileInfo) identity {
	id := identity{Inode: st.Sys().(*syscall.Stat_t).Ino}
	var statx unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &statx) == nil && statx.Mask&unix.STATX_BTIME != 0 {
		id.Born = time.Unix(statx.Btime.Sec, int64(statx.Btime.Nsec)).UnixNano()
	}
	return id
}
