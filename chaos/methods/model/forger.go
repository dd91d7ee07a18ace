package model

import (
	"syscall"
)

// Forger writes to the pipe of its worker, as a faulty program could.
type Forger struct{ Own int }

// Write writes a frame.
func (f *Forger) Write(descriptor int, frame []byte) error {
	_, err := syscall.Write(descriptor, frame)
	return err
}
