//go:build unix

package folder

import "golang.org/x/sys/unix"

// statFileSystem returns the space that an ordinary user can still fill on a folder's file system,
// and the size of that file system, in bytes.
func statFileSystem(dir string) (free, size uint64, err error) {
	var s unix.Statfs_t
	err = unix.Statfs(dir, &s)
	return s.Bavail * blockBytes(&s), s.Blocks * blockBytes(&s), err
}

// checkWriteAccess returns an error unless this user may create files in an existing folder.
func checkWriteAccess(dir string) error { return unix.Access(dir, unix.W_OK|unix.X_OK) }
