//go:build unix

package atomicfile

import (
	"io/fs"

	"golang.org/x/sys/unix"
)

// copyAttributes gives the temporary file the permissions and the owner of the old file. It
// returns false if that is not possible, or if the old file has other names.
func (f *File) copyAttributes(old fs.FileInfo) bool {
	var was, is unix.Stat_t
	if unix.Stat(f.path, &was) != nil || unix.Fstat(int(f.Fd()), &is) != nil || was.Nlink > 1 {
		return false
	}
	if (was.Uid != is.Uid || was.Gid != is.Gid) && f.Chown(int(was.Uid), int(was.Gid)) != nil {
		return false
	}
	return f.Chmod(old.Mode().Perm()) == nil
}
