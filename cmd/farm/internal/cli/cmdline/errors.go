package cmdline

import (
	"errors"

	"farm/tasks"
)

// Exit codes. Scripts rely on them.
const (
	ExitDone        = 0
	ExitFailed      = 1
	ExitUsage       = 2
	ExitUnreachable = 3
	ExitRefused     = 4
	ExitInterrupted = 130
	ExitNoReader    = 141 // the code of a program that SIGPIPE has ended
)

// ErrSilent is the error of a failure that the command has already reported to the user.
var ErrSilent = errors.New("failed")

// ErrInterrupted is the cause of the command's context after Ctrl-C or SIGTERM.
var ErrInterrupted = errors.New("interrupted")

// ErrTerminated is the cause of the command's context after a signal other than Ctrl-C. It matches
// ErrInterrupted, and also tasks.ErrDetached, which lets the job or loop of the command go on.
var ErrTerminated error = terminatedError{}

type terminatedError struct{}

func (terminatedError) Error() string { return ErrInterrupted.Error() }

func (terminatedError) Is(target error) bool {
	return target == ErrInterrupted || target == tasks.ErrDetached
}
