//go:build !linux || !(amd64 || arm64)

package sandbox

import (
	"errors"
	"os"
	"syscall"
	"time"

	"farm/internal/sandbox/procfs"
)

var errSystem = errors.New("the sandbox needs Linux on amd64 or arm64")

// CheckPrograms fails on this system.
func CheckPrograms() error { return errSystem }

// CheckCommands fails on this system.
func CheckCommands() error { return errSystem }

// Process is unused on this system.
type Process struct{}

// StartProgram fails on this system.
func StartProgram(Program) (*Process, error) { return nil, errSystem }

// Pid does nothing on this system.
func (*Process) Pid() int { return 0 }

// Reader does nothing on this system.
func (*Process) Reader() *procfs.Reader { return nil }

// Usage does nothing on this system.
func (*Process) Usage() Usage { return Usage{} }

// HiddenBytes does nothing on this system.
func (*Process) HiddenBytes() int64 { return 0 }

// Caught does nothing on this system.
func (*Process) Caught() Signals { return 0 }

// ForgetCaught does nothing on this system.
func (*Process) ForgetCaught() {}

// Signal does nothing on this system.
func (*Process) Signal(os.Signal) {}

// Kill does nothing on this system.
func (*Process) Kill() {}

// Done does nothing on this system.
func (*Process) Done() <-chan struct{} { return nil }

// Wait does nothing on this system.
func (*Process) Wait() Exit { return Exit{} }

// Commands is unused on this system.
type Commands struct{}

// NewCommands does nothing on this system.
func NewCommands(CommandRules) *Commands { return &Commands{} }

// Start fails on this system.
func (*Commands) Start(Command) (*Tree, error) { return nil, errSystem }

// Close does nothing on this system.
func (*Commands) Close() {}

// Tree is unused on this system.
type Tree struct{}

// Stop does nothing on this system.
func (*Tree) Stop() {}

// Kill does nothing on this system.
func (*Tree) Kill() {}

// Usage does nothing on this system.
func (*Tree) Usage() Usage { return Usage{} }

// HiddenBytes does nothing on this system.
func (*Tree) HiddenBytes() int64 { return 0 }

// Done does nothing on this system.
func (*Tree) Done() <-chan struct{} { return nil }

// Wait fails on this system.
func (*Tree) Wait() (Exit, error) { return Exit{}, errSystem }

// Witness is unused on this system.
type Witness struct{}

// StartWitness fails on this system.
func StartWitness() (*Witness, error) { return nil, errSystem }

// Pid does nothing on this system.
func (*Witness) Pid() int { return 0 }

// Signalled does nothing on this system.
func (*Witness) Signalled() bool { return false }

// Done does nothing on this system.
func (*Witness) Done() <-chan struct{} { return nil }

// Signal does nothing on this system.
func (*Witness) Signal() syscall.Signal { return 0 }

// Continued does nothing on this system.
func (*Witness) Continued() time.Time { return time.Time{} }

// Close does nothing on this system.
func (*Witness) Close() {}

func executable(string) bool { return true }
