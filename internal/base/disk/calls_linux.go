package disk

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// SyncData writes the content of a file to disk, without its times.
func SyncData(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }

// MountMemory mounts a file system of size bytes in memory at dir. Lists of mounts show name.
func MountMemory(name, dir string, size int) error {
	return unix.Mount(name, dir, "tmpfs", 0, "size="+strconv.Itoa(size))
}

// Unmount removes the file system at dir, even if it has open files.
func Unmount(dir string) error { return unix.Unmount(dir, unix.MNT_DETACH) }
