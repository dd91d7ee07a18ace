package process

import (
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// usualSlack is the timer slack with which Linux starts its first process.
const usualSlack = 50 * time.Microsecond

// deathSignal is the signal that this process gets when its parent dies. The kernel stores it for
// each thread, and the process got it on its main thread, which also initializes packages.
var deathSignal = func() (signal int32) {
	_ = unix.Prctl(unix.PR_GET_PDEATHSIG, uintptr(unsafe.Pointer(&signal)), 0, 0, 0)
	return signal
}()

// SetTimerSlack sets the timer slack of all threads of this process to at least d. Only new threads
// inherit the slack, and the monitor thread of Go's runtime exists before any code of the program
// runs. So SetTimerSlack sets the slack and then replaces the process by a new run of the program,
// with the same process ID, arguments and open files. Call it before anything else. It returns if
// the slack is already large enough, or if it cannot be set; the process can then continue.
func SetTimerSlack(d time.Duration) error {
	_, restarted := os.LookupEnv(restartedVariable)
	if err := os.Unsetenv(restartedVariable); err != nil || restarted {
		return err
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	previous, err := threadSlack()
	if err != nil || previous >= int(d) {
		return err
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	if err := setThreadSlack(d); err != nil {
		return err
	}
	defer func() { _ = setThreadSlack(time.Duration(previous)) }()
	// exec keeps only the settings of the calling thread, so give this thread the death signal.
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(deathSignal), 0, 0, 0); err != nil {
		return err
	}
	return syscall.Exec(program, os.Args, append(os.Environ(), restartedVariable+"=1"))
}

// InheritTimerSlack calls start, which starts a process, and gives that process a timer slack of at
// least d. SetTimerSlack then has nothing to do in it.
func InheritTimerSlack(d time.Duration, start func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if previous, err := threadSlack(); err == nil && previous < int(d) && setThreadSlack(d) == nil {
		defer func() { _ = setThreadSlack(time.Duration(previous)) }()
	}
	return start()
}

// WithoutTimerSlack calls start, which starts a process, and gives that process the usual timer
// slack of Linux in place of NodeTimerSlack. Any other slack is the choice of the operator, and is
// inherited.
func WithoutTimerSlack(start func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if previous, err := threadSlack(); err == nil && previous == int(NodeTimerSlack) && setThreadSlack(usualSlack) == nil {
		defer func() { _ = setThreadSlack(NodeTimerSlack) }()
	}
	return start()
}

// threadSlack returns the timer slack of the calling thread, in nanoseconds.
func threadSlack() (int, error) { return unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0) }

// setThreadSlack sets the timer slack of the calling thread and of threads that it starts.
func setThreadSlack(d time.Duration) error {
	return unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(d), 0, 0, 0)
}
