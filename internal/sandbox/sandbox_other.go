//go:build !linux || !(amd64 || arm64) || portable

package sandbox

import (
	"errors"
	"os"
	"syscall"

	"farm/internal/sandbox/procfs"
)

// This file has the stubs of confined_linux.go and process_linux.go. Only plain commands run on
// this system.

var (
	errSystem   = errors.New("the sandbox needs Linux on amd64 or arm64")
	errPrograms = errors.New("programs are built for Linux on amd64 or arm64")
)

func guardAttr(protection) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

func confineGuard(protection) error { return errSystem }

func confineSupervisor(protection) (family, starter, error) { return nil, nil, errSystem }

func tryLauncher(bool) error { return errPrograms }

// Process is unused on this system.
type Process struct{}

// StartProgram fails on this system.
func StartProgram(Program) (*Process, error) { return nil, errPrograms }

// SetLimits does nothing on this system.
func (*Process) SetLimits(Limits) error { return nil }

// Pid does nothing on this system.
func (*Process) Pid() int { return 0 }

// HasGrants does nothing on this system.
func (*Process) HasGrants() bool { return true }

// Reader does nothing on this system.
func (*Process) Reader() *procfs.Reader { return nil }

// Usage does nothing on this system.
func (*Process) Usage() Usage { return Usage{} }

// HiddenBytes does nothing on this system.
func (*Process) HiddenBytes() int64 { return 0 }

// Caught does nothing on this system.
func (*Process) Caught() Signals { return 0 }

// CaughtEarlier does nothing on this system.
func (*Process) CaughtEarlier() Signals { return 0 }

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
