package folder

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// blockBytes returns the unit in which a file system counts its blocks. That is Frsize, if it is
// set. Bsize is only the best size of a transfer, which is far larger on some network file systems.
func blockBytes(s *unix.Statfs_t) uint64 { return uint64(cmp.Or(s.Frsize, s.Bsize)) }
