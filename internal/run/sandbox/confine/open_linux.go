//go:build linux && (amd64 || arm64)

package confine

import (
	"errors"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// openWith is openat2. The setting RestrictSUIDSGID of systemd forbids that call, and how.Resolve then has no effect. So the
// caller must check which file it has got.
func openWith(folder int, path string, how *unix.OpenHow) (int, error) {
	fd, err := unix.Openat2(folder, path, how)
	if errors.Is(err, unix.ENOSYS) {
		return unix.Openat(folder, path, int(how.Flags), 0)
	}
	return fd, err
}

// openReal returns a descriptor that only names the file at a real path. It returns ELOOP if the path has a link, because
// a command can have put one in the place of a granted folder. With the flag O_DIRECTORY, an automounter mounts the folder first.
func openReal(path string, flags int) (int, error) {
	flags |= unix.O_PATH | unix.O_CLOEXEC
	fd, err := unix.Openat2(unix.AT_FDCWD, path, &unix.OpenHow{Flags: uint64(flags), Resolve: unix.RESOLVE_NO_SYMLINKS})
	if !errors.Is(err, unix.ENOSYS) { // see openWith
		return fd, err
	}
	if fd, err = unix.Open(path, flags, 0); err != nil {
		return 0, err
	}
	if opened, _ := os.Readlink(descriptorPath(fd)); opened != path {
		_ = unix.Close(fd)
		return 0, unix.ELOOP
	}
	return fd, nil
}

// descriptorPath returns a path that leads to an open file.
func descriptorPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }
