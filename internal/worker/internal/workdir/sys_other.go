//go:build !linux

package workdir

import "golang.org/x/sys/unix"

// chmodAt sets permissions without following a link.
func chmodAt(dir int, name string, mode uint32) error {
	return pathError("chmod", name, unix.Fchmodat(dir, name, mode, unix.AT_SYMLINK_NOFOLLOW))
}

// isVolatile assumes the worst: that a write to a mapped file may not change the file's times.
func isVolatile(string) bool { return true }

func blockBytes(s *unix.Statfs_t) uint64 { return widen(s.Bsize) }
