//go:build unix

package folder

import "golang.org/x/sys/unix"

func statFileSystem(dir string) (free, size uint64, err error) {
	var s unix.Statfs_t
	err = unix.Statfs(dir, &s)
	return s.Bavail * blockBytes(&s), s.Blocks * blockBytes(&s), err
}

func mayWrite(dir string) error { return unix.Access(dir, unix.W_OK|unix.X_OK) }
