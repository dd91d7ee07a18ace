package sandbox

import (
	"errors"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// protection lists the real paths that the commands of a supervisor must not change. It is the
// worker's first message to a guard, and to its supervisor.
type protection struct {
	Hidden, ReadOnly []string // for Landlock
	// The guard covers these with mounts.
	CoveredHidden, CoveredReadOnly []string
	Copied                         []string // files that the guard covers with copies that the user owns: settings of ssh
	MaxLandlock                    int      // for tests: the highest version of Landlock to use; 0: any

	Plain    bool          // the commands run without the sandbox, so the fields above have no effect
	Patience time.Duration // how long to keep killing processes; 0: no limit
}

func (p protection) usesMounts() bool { return len(p.CoveredHidden) > 0 }

// hasUserNamespace reports whether the commands know only their own user and group.
func (p protection) hasUserNamespace() bool { return p.usesMounts() && os.Geteuid() != 0 }

func (p protection) contains(path string) bool {
	return withinAny(path, p.Hidden) || withinAny(path, p.ReadOnly) || withinAny(path, p.CoveredHidden) || withinAny(path, p.CoveredReadOnly)
}

const (
	// guardEnded is the signal that tells a supervisor about the death of its guard. Batch systems
	// send SIGUSR1 and SIGUSR2 to all processes, but not this signal.
	guardEnded = unix.SIGVTALRM
	// orphanGrace is the longest time between SIGTERM and SIGKILL after the death of the worker,
	// the guard or the supervisor. Another attempt of the task may start soon.
	orphanGrace = time.Second
)

// surviveSignals lets this process survive the signals that systemd and Slurm send to all processes
// of a worker. It catches the signals and never reads the channel, because commands would inherit
// the effect of signal.Ignore.
func surviveSignals() {
	signal.Notify(make(chan os.Signal, 1), unix.SIGHUP, unix.SIGINT, unix.SIGTERM)
}

// guard is the main function of a guard process. It starts a supervisor, and ends the command if
// the supervisor dies. It answers the worker's first message, and then leaves the link to the
// supervisor. It keeps the link open, so that the worker sees its end only when no process is left.
func guard(fd int) {
	surviveSignals()
	l := openLink(fd)
	var protected protection
	if l.receive(&protected) != nil {
		return
	}
	f, supervisorPID, err := startSupervisor(protected, l.file)
	_ = l.send(faultOf(err))
	if err != nil {
		return
	}
	// Keep the socket open through a plain copy. Go's poller watches l, and would wake this process
	// for each message to the supervisor.
	if _, err := unix.Dup(fd); err == nil {
		l.close()
	}
	awaitSupervisor(supervisorPID)
	timeout := protected.Patience
	if !protected.Plain {
		timeout = 0 // no limit: an untrusted process must not outlast its guard
	}
	endOrphans(f, timeout)
	runtime.KeepAlive(l) // if Dup has failed, l keeps the socket open
}

// awaitSupervisor waits for the end of the supervisor, and continues it whenever it is stopped.
func awaitSupervisor(pid int) {
	for {
		var status syscall.WaitStatus
		_, err := syscall.Wait4(pid, &status, syscall.WUNTRACED, nil)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil || !status.Stopped() {
			return
		}
		_ = unix.Kill(pid, unix.SIGCONT) // a command can stop the thread that has started it
	}
}

// endOrphans ends the processes that a supervisor has left. The timeout is that of killUntil.
func endOrphans(f family, timeout time.Duration) {
	ignoreUsage := func(*syscall.Rusage) {}
	if f.isEmpty(ignoreUsage) {
		return
	}
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		f.awaitEmpty(ignoreUsage)
	}()
	f.terminate()
	select {
	case <-gone:
	case <-time.After(orphanGrace):
		killUntil(f, gone, timeout)
	}
}

// startSupervisor confines the calling thread unless the commands are plain, and starts the
// supervisor from it.
func startSupervisor(protected protection, link *os.File) (f family, pid int, err error) {
	if !protected.Plain {
		if err := confineGuard(protected); err != nil {
			return f, 0, err
		}
	}
	if f, err = newFamily(protected.Plain); err != nil {
		return f, 0, err
	}
	cmd := roleCommand(supervisorRole, childAttr(guardEnded), link)
	if err := cmd.Start(); err != nil {
		return f, 0, err
	}
	return f, cmd.Process.Pid, nil
}
