//go:build unix

package fsm

import (
	"fmt"
	"os"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// freeAddressSpace returns the number of bytes of address space that the process can still
// reserve.
func freeAddressSpace() uint64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_AS, &limit); err != nil {
		return 1 << 63 // assume that there is no limit
	}
	var pages uint64 // in use; 0 if the system does not report it
	if b, err := os.ReadFile("/proc/self/statm"); err == nil {
		_, _ = fmt.Sscan(string(b), &pages)
	}
	if used := pages * uint64(os.Getpagesize()); used < limit.Cur {
		return limit.Cur - used
	}
	return 0
}

// prefetchBytes is the size that Linux reads ahead for one request, even with its smallest usual
// setting.
const prefetchBytes = 128 << 10

// prefetch lets the kernel read a value of the state file in large pieces. bbolt turns reading
// ahead off, so a chunk that is not in memory would cost one access to the disk for each page.
func prefetch(value []byte) {
	if len(value) == 0 {
		return
	}
	start := unsafe.Pointer(&value[0])
	// Madvise needs an address at the beginning of a page.
	offset := int(uintptr(start) % uintptr(os.Getpagesize()))
	aligned := unsafe.Slice((*byte)(unsafe.Add(start, -offset)), offset+len(value))
	for piece := range slices.Chunk(aligned, prefetchBytes) {
		_ = unix.Madvise(piece, unix.MADV_WILLNEED) // only a hint
	}
}
