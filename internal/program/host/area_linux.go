package host

import (
	"syscall"

	"farm/internal/program/protocol"
)

// mapArea maps the shared memory in which the worker passes large requests.
func mapArea() ([]byte, error) {
	return syscall.Mmap(protocol.AreaFD, 0, protocol.AreaBytes, syscall.PROT_READ, syscall.MAP_SHARED)
}
