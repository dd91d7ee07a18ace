package sandbox

import (
	"errors"
	"syscall"
	"time"
)

// family finds, measures and ends the processes of the command below a guard or supervisor.
type family interface {
	// terminate asks each process once to end.
	terminate()
	// warn sends a signal to an audience other than FirstProcess, and reports whether the audience
	// has any process. An audience is the set of processes that get a warning.
	warn(s syscall.Signal, to Audience) bool
	// killAll sends SIGKILL to the processes that it finds. round counts the earlier calls.
	killAll(round int)
	// await reaps a child of this process, and returns its status.
	await(child int, count counter) syscall.WaitStatus
	// empty reports whether no process is left.
	empty(count counter) bool
	// awaitEmpty waits until no process is left.
	awaitEmpty(count counter)
	// sample measures the processes. The memory may count shared pages several times, unless it
	// exceeds the parameter exactAbove.
	sample(folders []string, exactAbove int64) sample
}

// counter receives the usage of each process that a family reaps.
type counter func(*syscall.Rusage)

// sample is one measurement of a family.
type sample struct {
	cpu         time.Duration // without the processes that the family has reaped
	memory      int64         // as in Usage
	hiddenBytes int64         // of deleted files in the folders
	processes   int
	binding     Binding // of the first process that has one
}

// killTimeout lets tests shorten KillTimeout.
var killTimeout = KillTimeout

// killUntil kills the family until the channel gone is closed. It returns false if that takes
// longer than the timeout patience; 0 means no limit.
func killUntil(f family, gone <-chan struct{}, patience time.Duration) bool {
	const longestPause = time.Second
	began := time.Now()
	for round, pause := 0, time.Millisecond; ; round, pause = round+1, min(pause*3/2, longestPause) {
		late := patience > 0 && time.Since(began) > patience
		f.killAll(round)
		select {
		case <-gone:
			return true
		case <-time.After(pause):
		}
		if late {
			return false
		}
	}
}

// reap is like wait4, and passes the usage of the child to count.
func reap(which, options int, count counter) (pid int, status syscall.WaitStatus, err error) {
	var used syscall.Rusage
	for err = syscall.EINTR; errors.Is(err, syscall.EINTR); {
		pid, err = syscall.Wait4(which, &status, options, &used)
	}
	if pid > 0 {
		count(&used)
	}
	return pid, status, err
}
