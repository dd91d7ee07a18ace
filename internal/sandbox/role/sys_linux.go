//go:build linux && (amd64 || arm64) && !portable

package role

import (
	"math"
	"os"
	"syscall"
)

// descriptorFolder lists the open descriptors of this process.
const descriptorFolder = "/proc/self/fd"

// nameProcess sets the name of this process in lists of processes.
func nameProcess(name string) { _ = os.WriteFile("/proc/self/comm", []byte(name), 0) }

// closeOnExecFrom marks a descriptor and all higher ones as close-on-exec. It reports whether the
// kernel can do that.
func closeOnExecFrom(first int) bool {
	const sysCloseRange, closeRangeCloexec = 436, 4 // package syscall lacks close_range and its flag
	_, _, errno := syscall.Syscall(sysCloseRange, uintptr(first), math.MaxUint32, closeRangeCloexec)
	return errno == 0
}
