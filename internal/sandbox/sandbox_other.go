package sandbox

import (
	"errors"
	"os"
)

var errSystem = errors.New("the sandbox needs Linux on amd64 or arm64")

// CheckPrograms returns an error that names the mechanism which this system lacks for programs, or nil.
func CheckPrograms() error { return errSystem }

// CheckCommands is like CheckPrograms, for commands.
func CheckCommands() error { return errSystem }

// Process is a running program. Its methods are safe for concurrent use.
type Process struct{}

// StartProgram starts a program with a low priority. The kernel kills it when this process ends. The caller
// can close its copies of the files afterwards. An executable that cannot run causes a *StartError.
func StartProgram(Program) (*Process, error) { return nil, errSystem }

// Pid returns the ID of the process.
func (*Process) Pid() int { return 0 }

// SetLimits replaces the limits. The process keeps the memory that it has mapped.
func (*Process) SetLimits(Limits) error { return errSystem }

// Usage measures the process, which takes about 15 µs. After its end, the result is that of Wait.
func (*Process) Usage() Usage { return Usage{} }

// ResetPeak lowers Usage.Peak to the present resident memory.
func (*Process) ResetPeak() {}

// HiddenBytes returns the size of the deleted files that the process keeps.
func (*Process) HiddenBytes() int64 { return 0 }

// Signal sends a signal, unless the process has ended.
func (*Process) Signal(os.Signal) {}

// Kill ends the process without waiting.
func (*Process) Kill() {}

// Done returns a channel that is closed when the process has ended and its resources are released.
func (*Process) Done() <-chan struct{} { return nil }

// Wait waits for Done. It can be called any number of times.
func (*Process) Wait() Exit { return Exit{} }

// Commands runs commands. It is safe for concurrent use.
type Commands struct{}

// NewCommands returns a runner that starts its processes when it needs them.
func NewCommands(CommandRules) *Commands { return &Commands{} }

// Start starts a command with a low priority. The caller can close its copies of the files afterwards, and
// must call Wait once.
func (*Commands) Start(Command) (*Tree, error) { return nil, errSystem }

// Close ends the supervisors. Every Wait must have returned.
func (*Commands) Close() {}

// Tree is a command with its descendants. Its methods are safe for concurrent use, and only Wait waits.
type Tree struct{}

// Stop sends SIGTERM to all processes, and SIGKILL after Command.Grace.
func (*Tree) Stop() {}

// Kill sends SIGKILL to all processes.
func (*Tree) Kill() {}

// Usage returns the newest measurement.
func (*Tree) Usage() Usage { return Usage{} }

// HiddenBytes returns the size of the deleted files in its folders that the command keeps, as last measured.
func (*Tree) HiddenBytes() int64 { return 0 }

// Wait waits until the first process has ended, stops the others like Stop, and returns when none is left.
// The error is a *StartError, ErrSupervisor, or another fault of the worker.
func (*Tree) Wait() (Exit, error) { return Exit{}, errSystem }
