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

// protection lists the real paths that the commands of a supervisor must not change.
type protection struct {
	Hidden, ReadOnly []string // for Landlock
	// The guard covers these with mounts.
	CoveredHidden, CoveredReadOnly []string
	Copied                         []string // files that the guard covers with copies that the user owns: settings of ssh
	MaxLandlock                    int      // for tests: the highest version of Landlock to use; 0: any

	Plain    bool          // the commands run without the sandbox, so the fields above have no effect
	Patience time.Duration // how long to keep killing processes; 0: no limit
}

// hasUserNamespace reports whether the commands know only their own user and group.
func (p protection) hasUserNamespace() bool { return len(p.CoveredHidden) > 0 && os.Geteuid() != 0 }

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

// outlastSignals lets this process survive the signals that systemd and Slurm send to all processes
// of a worker. It catches the signals and never reads the channel, because commands would inherit
// the effect of signal.Ignore.
func outlastSignals() {
	signal.Notify(make(chan os.Signal, 1), unix.SIGHUP, unix.SIGINT, unix.SIGTERM)
}

// guard starts a supervisor, and ends its command if it dies. It answers the worker's first
// message, and then leaves the link to the supervisor. It keeps the link open, so that the worker
// sees its end only when no process is left.
func guard(fd int) {
	outlastSignals()
	l := openLink(fd)
	var protected protection
	if l.receive(&protected) != nil {
		return
	}
	f, supervisor, err := startSupervisor(protected, l.file)
	_ = l.send(faultOf(err))
	if err != nil {
		return
	}
	// Keep the socket open through a plain copy. Go's poller watches l, and would wake this process
	// for each message to the supervisor.
	if _, err := unix.Dup(fd); err == nil {
		l.close()
	}
	// Wait for the end of the supervisor, and continue it whenever it is stopped.
	var status syscall.WaitStatus
	for {
		if _, err := syscall.Wait4(supervisor, &status, syscall.WUNTRACED, nil); errors.Is(err, unix.EINTR) {
			continue
		} else if err != nil || !status.Stopped() {
			break
		}
		_ = unix.Kill(supervisor, unix.SIGCONT) // a command can stop the thread that has started it
	}
	ignore := func(*syscall.Rusage) {}
	if f.empty(ignore) {
		return
	}
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		f.awaitEmpty(ignore)
	}()
	if !protected.Plain {
		protected.Patience = 0 // an untrusted process must not outlast its guard
	}
	f.terminate()
	select {
	case <-gone:
	case <-time.After(orphanGrace):
		killUntil(f, gone, protected.Patience)
	}
	runtime.KeepAlive(l) // if Dup has failed, l keeps the socket open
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
