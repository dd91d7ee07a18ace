package sandbox

import (
	"iter"
	"syscall"
)

// Signals is a set of signals. As in the kernel, bit n-1 stands for signal n.
type Signals uint64

const (
	// StopRequests are the signals that ask a process to end. Cells ignore them, and so do programs
	// without a handler of their own.
	StopRequests Signals = 1<<(syscall.SIGHUP-1) | 1<<(syscall.SIGINT-1) | 1<<(syscall.SIGTERM-1)
	// EndingSignals are those with which shutdowns and batch systems end processes, or announce
	// that.
	EndingSignals = StopRequests | 1<<(syscall.SIGKILL-1) | 1<<(syscall.SIGQUIT-1) | 1<<(syscall.SIGUSR1-1) | 1<<(syscall.SIGUSR2-1) | 1<<(syscall.SIGXCPU-1)
)

// Has reports whether the set contains a signal.
func (set Signals) Has(s syscall.Signal) bool { return s > 0 && set>>(s-1)&1 != 0 }

// All returns the signals of the set.
func (set Signals) All() iter.Seq[syscall.Signal] {
	return func(yield func(syscall.Signal) bool) {
		for s := syscall.Signal(1); set>>(s-1) != 0; s++ {
			if set.Has(s) && !yield(s) {
				return
			}
		}
	}
}

// expects reports whether a process with this set of handlers is prepared for a signal. A bash with
// a trap for EXIT is not: it catches each deadly signal, but only to clean up before it dies. Such
// a bash is recognized by its handler for SIGVTALRM. A Go program catches that signal too, but also
// SIGURG.
func (set Signals) expects(s syscall.Signal) bool {
	onlyCleansUp := set.Has(syscall.SIGVTALRM) && !set.Has(syscall.SIGURG)
	return set.Has(s) && !onlyCleansUp
}

// Audience selects the processes of a command to which Tree.Warn sends its signal.
type Audience int

// The audiences.
const (
	WithHandler  Audience = iota // those that have a handler for the signal
	FirstProcess                 // with or without a handler
	AllButSrun                   // all but Slurm's srun, which would kill its job step at once
)
