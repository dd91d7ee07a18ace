package fsm

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// bbolt maps the state file into memory, and would have to map it again whenever it grows. So the
// machine reserves the address space for the largest file at once.

// minAddressSpace is the smallest address space, in bytes, that is reserved for the state file.
const minAddressSpace = 64 << 20

// ErrAddressSpace is returned by Open if the process cannot reserve enough address space for the
// state.
var ErrAddressSpace = errors.New("fsm: the limit on address space (ulimit -v) is too low")

// reserveAddressSpace calls open with the number of bytes of address space to reserve for the
// state file. It starts with MaxStateBytes and halves the size while the limits of the process or
// the processor do not allow it. It returns the size that open accepted. All sizes are powers of
// two because bbolt rounds up to one.
func reserveAddressSpace(path string, open func(bytes int) error) (bytes int, err error) {
	minimum := minAddressSpace // the existing file must fit
	if info, err := os.Stat(path); err == nil {
		for int64(minimum) < info.Size() {
			minimum *= 2
		}
	}
	free := freeAddressSpace()
	for bytes = MaxStateBytes; bytes >= minimum; bytes /= 2 {
		// The other half is for the heap, and for a second state file while a snapshot is
		// installed.
		if uint64(bytes) > free/2 {
			continue
		}
		if err = open(bytes); !errors.Is(err, syscall.ENOMEM) {
			return bytes, err
		}
	}
	return 0, fmt.Errorf("%w: %d MiB are free, but the state in %s needs %d MiB", ErrAddressSpace, free>>20, path, 2*minimum>>20)
}

// MaxBytes returns the size up to which the state file can grow. It is less than MaxStateBytes if
// the process has little address space.
func (m *Machine) MaxBytes() int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return int64(m.store.maxBytes)
}
