//go:build unix

package atomicfile

import (
	"io/fs"

	"golang.org/x/sys/unix"
)

// copyAttributes gives the temporary file the permissions and the owner of the old file. It
// returns false if that is not possible, or if the old file has other names.
func (f *File) copyAttributes(old fs.FileInfo) bool {
	var oldStat, newStat unix.Stat_t
	if unix.Stat(f.path, &oldStat) != nil || unix.Fstat(int(f.Fd()), &newStat) != nil || oldStat.Nlink > 1 {
		return false
	}
	if (oldStat.Uid != newStat.Uid || oldStat.Gid != newStat.Gid) && f.Chown(int(oldStat.Uid), int(oldStat.Gid)) != nil {
		return false
	}
	return f.Chmod(old.Mode().Perm()) == nil
}
