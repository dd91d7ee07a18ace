package here

import (
	"golang.org/x/sys/unix"

	"farm/api"
)

// setLock is F_OFD_SETLK.
const setLock = 90

// identify describes the file to which a path leads.
func identify(path string) (*api.FileID, error) { return identifyByInode(path) }

// storageOf returns the class of the file system of a path. If it cannot find out, it assumes the worst.
func storageOf(path string) storage {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil || st.Flags&unix.MNT_LOCAL == 0 {
		return unsharedLocks
	}
	return localDisk
}
