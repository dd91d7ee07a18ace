package here

import (
	"golang.org/x/sys/unix"

	"farm/internal/api"
)

// These are F_OFD_SETLK and F_OFD_GETLK.
const setLock, getLock = 90, 92

// identify describes the file to which a path leads.
func identify(path string) (*api.FileID, error) { return identifyByInode(path) }

// umask returns the umask of this process, which it can read only by changing it for a moment.
func umask() *uint32 {
	mask := unix.Umask(0o077)
	unix.Umask(mask)
	return new(uint32(mask))
}

// storageOf returns the class of the file system of a path. If it cannot find out, it assumes the
// worst.
func storageOf(path string) storage {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil || st.Flags&unix.MNT_LOCAL == 0 {
		return unsharedLocks
	}
	return localDisk
}
