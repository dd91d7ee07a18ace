package sandbox

import (
	"errors"
	"syscall"
	"time"
)

// family finds, measures and ends the processes of the command below a guard or supervisor. The
// type descendants implements it on Linux, and the type session elsewhere.
type family interface {
	// terminate asks each process once to end.
	terminate()
	// warn sends a signal to an audience other than FirstProcess, and reports whether the audience
	// has any process. An audience is the set of processes that get a warning.
	warn(s syscall.Signal, to Audience) bool
	// killAll sends SIGKILL to the processes that it finds. round counts the earlier calls.
	killAll(round int)
	// await reaps a child of this process, and returns its status.
	await(child int, count usageRecorder) syscall.WaitStatus
	// isEmpty reports whether no process is left.
	isEmpty(count usageRecorder) bool
	// awaitEmpty waits until no process is left.
	awaitEmpty(count usageRecorder)
	// sample measures the processes. The memory may count shared pages several times, unless it
	// exceeds the parameter exactAbove.
	sample(folders []string, exactAbove int64) sample
}

// usageRecorder receives the usage of each process that a family reaps.
type usageRecorder func(*syscall.Rusage)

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

// killUntil kills the family again and again, until the channel gone is closed. It returns false if
// that takes longer than the timeout; 0 means no limit.
func killUntil(f family, gone <-chan struct{}, timeout time.Duration) bool {
	const longestPause = time.Second
	began := time.Now()
	pause := time.Millisecond
	for round := 0; ; round++ {
		isLastRound := timeout > 0 && time.Since(began) > timeout
		f.killAll(round)
		select {
		case <-gone:
			return true
		case <-time.After(pause):
		}
		if isLastRound {
			return false
		}
		pause = min(pause*3/2, longestPause)
	}
}

// reap is like wait4, and passes the usage of the child to count.
func reap(which, options int, count usageRecorder) (pid int, status syscall.WaitStatus, err error) {
	var used syscall.Rusage
	for err = syscall.EINTR; errors.Is(err, syscall.EINTR); {
		pid, err = syscall.Wait4(which, &status, options, &used)
	}
	if pid > 0 {
		count(&used)
	}
	return pid, status, err
}
