package host

import (
	"syscall"
	"unsafe"
)

// openFiles counts the open descriptors below watchedFiles. It polls them in one system call,
// because the sandbox hides the list in /proc.
func openFiles() (n int) {
	const closed = 0x20 // POLLNVAL
	var polled [watchedFiles]struct {
		fd               int32
		events, returned int16
	}
	for i := range polled {
		polled[i].fd = int32(i)
	}
	var noWait syscall.Timespec
	_, _, _ = syscall.RawSyscall6(syscall.SYS_PPOLL, uintptr(unsafe.Pointer(&polled)), watchedFiles, uintptr(unsafe.Pointer(&noWait)), 0, 0, 0)
	for i := range polled {
		if polled[i].returned&closed == 0 {
			n++
		}
	}
	return n
}

// stampOf returns the stamp of a path, or zero after an error. It does not follow a link.
func stampOf(path string) stamp {
	var s syscall.Stat_t
	if !lstat(path, &s) {
		return stamp{}
	}
	return newStamp(&s)
}

// stampOfOpen returns zero for a closed descriptor.
func stampOfOpen(fd int) stamp {
	var s syscall.Stat_t
	if !fstat(fd, &s) {
		return stamp{}
	}
	return newStamp(&s)
}

func newStamp(s *syscall.Stat_t) stamp {
	return stamp{inode: s.Ino, mode: s.Mode, size: s.Size, modified: s.Mtim.Nano(), changed: s.Ctim.Nano()}
}
