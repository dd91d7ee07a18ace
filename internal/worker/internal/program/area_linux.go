package program

import (
	"os"

	"golang.org/x/sys/unix"

	"farm/internal/program/protocol"
)

// newArea creates the shared memory through which a new process gets large requests. It returns the
// file for the process, and the worker's mapping. With the mapping, the worker needs no descriptor
// after the start. Both are nil if the system refuses them.
//
// The area takes memory only where it is written. Its size is sealed, so that the process can
// neither hide more memory in it, nor cut off the mapping. The worker never reads it.
func newArea() (*os.File, []byte) {
	var space unix.Rlimit
	// With a limit on the address space, the worker's heap needs that space more.
	if unix.Getrlimit(unix.RLIMIT_AS, &space) != nil || space.Cur != unix.RLIM_INFINITY {
		return nil, nil
	}
	fd, err := unix.MemfdCreate("requests", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return nil, nil
	}
	var area []byte
	if err = unix.Ftruncate(fd, protocol.AreaBytes); err == nil {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, unix.F_SEAL_GROW|unix.F_SEAL_SHRINK|unix.F_SEAL_SEAL)
	}
	if err == nil {
		area, err = unix.Mmap(fd, 0, protocol.AreaBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, nil
	}
	return os.NewFile(uintptr(fd), "requests"), area
}
