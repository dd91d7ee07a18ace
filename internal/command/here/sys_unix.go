//go:build linux || darwin

package here

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"farm/internal/api"
)

// openSafely has the flags for a file that another user may have created: the open neither follows
// a symbolic link in its place nor blocks on a pipe.
const openSafely = unix.O_NOFOLLOW | unix.O_NONBLOCK | unix.O_NOCTTY

// identifyByInode is like identify, without the time of creation.
func identifyByInode(path string) (*api.FileID, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	return &api.FileID{Path: path, Inode: info.Sys().(*syscall.Stat_t).Ino}, nil
}

// tryLock locks some bytes of a file, and reports false if another open file has them. The lock
// belongs to the open file and not to this process, so children inherit it.
func tryLock(f *os.File, offset, length int64) (bool, error) {
	err := error(unix.EINTR)
	for errors.Is(err, unix.EINTR) {
		err = unix.FcntlFlock(f.Fd(), setLock, &unix.Flock_t{Type: unix.F_WRLCK, Start: offset, Len: length})
	}
	switch {
	case err == nil:
		return true, nil
	case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EACCES):
		return false, nil
	}
	return false, fmt.Errorf("--here needs locks, which the file system of %s lacks (%w): "+
		"mount Lustre with the option flock and NFS with its lock service, or let the files travel without --here", f.Name(), err)
}

// lockByteAndTestRange takes a shared lock of the byte at the offset, and reports whether no other
// byte in the range [start, end) has a lock. The byte must be neither the first nor the last of
// the range, because a length of 0 means "to the end of the file" for a lock.
func lockByteAndTestRange(f *os.File, offset, start, end int64) (bool, error) {
	if err := unix.FcntlFlock(f.Fd(), setLock, &unix.Flock_t{Type: unix.F_RDLCK, Start: offset, Len: 1}); err != nil {
		return false, err
	}
	for _, side := range []unix.Flock_t{{Start: start, Len: offset - start}, {Start: offset + 1, Len: end - offset - 1}} {
		side.Type = unix.F_WRLCK // getLock changes it to F_UNLCK if no lock is in the way
		if err := unix.FcntlFlock(f.Fd(), getLock, &side); err != nil || side.Type != unix.F_UNLCK {
			return false, err
		}
	}
	return true, nil
}
