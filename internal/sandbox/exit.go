package sandbox

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Limits of one program or command.
const (
	MaxThreads   = 1024 // of a program, beyond two for each processor
	MaxOpenFiles = 1024 // of a program
	MaxProcesses = 4096 // of a command at the same time
	// KillTimeout is the time for which an attempt waits for the end of its killed processes. A
	// process can wait for a file server that hangs. Without the sandbox it can also belong to
	// another user.
	KillTimeout = 30 * time.Second
)

// watchInterval is the time between two measurements of a program or command.
const watchInterval = 50 * time.Millisecond

// Reasons for which the sandbox kills a program or a command.
var (
	ErrMemory    = errors.New("out of memory")
	ErrThreads   = fmt.Errorf("the program has started more than %d threads: limit the goroutines that use files at the same time", MaxThreads)
	ErrProcesses = fmt.Errorf("the command has more than %d processes at the same time", MaxProcesses)
)

// ErrSurvivor reports that a command has a process that SIGKILL has not ended for KillTimeout.
var ErrSurvivor = errors.New("the command has left a process that farm cannot end, such as one that sudo has started or that waits for a file server")

// ErrSupervisor reports that the process which watched a command has died. The command is not to
// blame.
var ErrSupervisor = errors.New("the supervisor of the command has died")

// Usage has the resources that a program, or all processes of a command, have used.
type Usage struct {
	CPU    time.Duration // processor time since the start
	Memory int64         // present memory in bytes, without files that the kernel can read again
	Peak   int64         // highest resident memory in bytes; 0 if a small command has ended before its first measurement
}

// noExitCode is the Exit.Code of a process that has not ended by itself.
const noExitCode = -1

// Exit describes the end of a program or a command.
type Exit struct {
	Code   int            // exit code; -1 after a signal
	Signal syscall.Signal // 0 if the process has ended by itself
	// Exceeded is ErrMemory, ErrThreads, ErrProcesses or ErrSurvivor if a limit has caused the end,
	// and otherwise nil.
	Exceeded error
	// CutShort reports that other processes of a command had not ended by themselves after the
	// first one, and were stopped.
	CutShort bool
	// Unfinished reports that some of these processes were not idle, as Linger defines it.
	Unfinished bool
	// Warned reports that Tree.Warn has reached a process.
	Warned bool
	Usage
}

// String returns a text such as "exit code 3" or "signal SIGSEGV (segmentation fault)".
func (e Exit) String() string {
	if e.Signal == 0 {
		return fmt.Sprint("exit code ", e.Code)
	}
	if name := unix.SignalName(e.Signal); name != "" {
		return fmt.Sprintf("signal %s (%v)", name, e.Signal)
	}
	return e.Signal.String()
}

// StartError reports that the system cannot run an executable. Err is ENOENT if there is none with
// this name.
type StartError struct {
	Name string
	Err  syscall.Errno
}

// Error implements error.
func (e *StartError) Error() string { return fmt.Sprintf("cannot start %q: %v", e.Name, e.Err) }

// Unwrap returns the cause.
func (e *StartError) Unwrap() error { return e.Err }
