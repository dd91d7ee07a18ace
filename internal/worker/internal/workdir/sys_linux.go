package workdir

import (
	"strconv"

	"golang.org/x/sys/unix"
)

// chmodAt sets permissions without following a link. The system call for that needs Linux 6.6, so
// chmodAt opens the file, and changes it through /proc. It leaves special files alone.
func chmodAt(dir int, name string, mode uint32) error {
	fd, err := openAt(dir, name, unix.O_PATH)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	if s, err := stampOfOpen(fd); err != nil || (!s.isFolder() && !s.isFile()) {
		return err
	}
	return pathError("chmod", name, unix.Chmod("/proc/self/fd/"+strconv.Itoa(fd), mode))
}

// isVolatile reports whether a path is on tmpfs, where a process can change a mapped file without
// changing its times. A path that cannot be examined counts as volatile too.
func isVolatile(path string) bool {
	var s unix.Statfs_t
	return unix.Statfs(path, &s) != nil || s.Type == unix.TMPFS_MAGIC
}

// blockBytes returns the unit in which a file system counts its blocks.
func blockBytes(s *unix.Statfs_t) uint64 { return widen(s.Frsize) }
