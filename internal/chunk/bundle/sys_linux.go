package bundle

import (
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// identify returns the identity of a file, and the time at which its inode last changed.
func identify(info fs.FileInfo) (device, inode uint64, changed int64) {
	s := info.Sys().(*syscall.Stat_t)
	return s.Dev, s.Ino, s.Ctim.Nano()
}

// syncFileSystem writes all data of the file system of f to the disk.
func syncFileSystem(f *os.File) error { return os.NewSyscallError("syncfs", unix.Syncfs(int(f.Fd()))) }

// startWriting makes the disk begin to write the changes of a file.
func startWriting(f *os.File) {
	_ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // the final sync reports errors
}
