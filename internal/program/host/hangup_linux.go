package host

import (
	"syscall"
	"unsafe"

	"farm/internal/program/protocol"
)

// hasHungUp reports whether the worker has closed the pipe for requests. It reads nothing from it.
func hasHungUp() bool {
	const hungUp = 0x10 // POLLHUP
	polled := struct {
		fd               int32
		events, returned int16
	}{fd: protocol.RequestFD}
	var noWait syscall.Timespec
	_, _, _ = syscall.RawSyscall6(syscall.SYS_PPOLL, uintptr(unsafe.Pointer(&polled)), 1, uintptr(unsafe.Pointer(&noWait)), 0, 0, 0)
	return polled.returned&hungUp != 0
}
