package model

import (
	"syscall"
)

// Forger writes to the pipe of its worker, as a faulty program could. Tests use it to report
// invalid changes, both of its own field Own and of other variables of the namespace.
type Forger struct{ Own int }

// Write writes a frame of the worker's protocol to a file descriptor.
func (f *Forger) Write(descriptor int, frame []byte) error {
	_, err := syscall.Write(descriptor, frame)
	return err
}
