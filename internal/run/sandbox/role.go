package sandbox

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/run/sandbox/procfs"
)

// The roles in which the sandbox starts this binary. Each is also the name of its process. The names lack
// the word farm, so that whoever kills farm by its name leaves those that clean up.
const (
	launcherRole   = "task-launcher"
	guardRole      = "task-guard"
	supervisorRole = "task-supervisor"
	witnessRole    = "task-witness"
)

const (
	// linkVariable contains the descriptor of the link with which a process in a role starts.
	linkVariable = "FARM_SANDBOX_LINK"
	// startTimeout limits the time until a process in a role answers.
	startTimeout = 30 * time.Second
)

// maxLandlock lets tests imitate an older kernel.
var maxLandlock int

// init takes over a process that has a role. It runs on the first thread, which Go never ends.
func init() {
	fd, err := strconv.Atoi(os.Getenv(linkVariable))
	if err != nil || len(os.Args) != 1 {
		return
	}
	var run func(fd int)
	switch os.Args[0] {
	case launcherRole:
		run = launch
	case guardRole:
		run = guard
	case supervisorRole:
		run = supervise
	case witnessRole:
		run = witness
	default:
		return
	}
	runtime.LockOSThread()
	nameProcess(os.Args[0])
	closeOnExecAbove(fd)
	run(fd)
	unix.Exit(0)
}

// closeOnExecAbove keeps the descriptors that the worker has inherited by accident from programs and commands.
func closeOnExecAbove(last int) {
	if closeOnExecFrom(last + 1) {
		return
	}
	for _, fd := range procfs.Numbers(descriptorFolder) {
		if fd > last {
			unix.CloseOnExec(fd)
		}
	}
}

// roleCommand returns the command for a role. The last of the files is its link.
func roleCommand(role string, attr *syscall.SysProcAttr, files ...*os.File) *exec.Cmd {
	return &exec.Cmd{Path: self, Args: []string{role}, Dir: "/", ExtraFiles: files, SysProcAttr: attr,
		Env: []string{linkVariable + "=" + strconv.Itoa(2+len(files)), "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1"}}
}

// fault is an error in a message. The zero value means success.
type fault struct {
	Text  string        // of a fault of the sandbox
	Cause syscall.Errno // of that fault; 0 if it has none
	Start syscall.Errno // the reason why the user's executable does not start
}

func faultOf(err error) fault {
	if start, ok := errors.AsType[*StartError](err); ok {
		return fault{Start: start.Err}
	} else if err != nil {
		cause, _ := errors.AsType[syscall.Errno](err)
		return fault{Text: err.Error(), Cause: cause}
	}
	return fault{}
}

func (f fault) err(executable string) error {
	if f.Start != 0 {
		return &StartError{executable, f.Start}
	} else if f.Cause != 0 {
		return systemError{f.Text, f.Cause}
	} else if f.Text != "" {
		return errors.New(f.Text)
	}
	return nil
}

// systemError is a failed system call of a process in a role.
type systemError struct {
	text  string
	cause syscall.Errno
}

func (e systemError) Error() string { return e.text }

func (e systemError) Unwrap() error { return e.cause }

// awaitReady sends its first message to a process in a role, and returns the error with which it answers.
func (l *link) awaitReady(role string, first any) error {
	_ = l.file.SetDeadline(time.Now().Add(startTimeout))
	defer func() { _ = l.file.SetDeadline(time.Time{}) }()
	var answer fault
	err := l.send(first)
	if err == nil {
		err = l.receive(&answer)
	}
	if err != nil {
		return fmt.Errorf("the process %s has not started: %w", role, err)
	}
	return answer.err(role)
}

// whileBusy repeats the start of an executable that is still open for writing. A process that was forked while the
// worker wrote the file keeps it open for a moment.
func whileBusy(start func() error) error {
	for pause := time.Millisecond; ; pause *= 2 {
		if err := start(); !errors.Is(err, unix.ETXTBSY) || pause > 2*time.Second {
			return err
		}
		time.Sleep(pause)
	}
}

func exitOf(status syscall.WaitStatus) Exit {
	if status.Signaled() {
		return Exit{Code: -1, Signal: status.Signal()}
	}
	return Exit{Code: status.ExitStatus()}
}

func processorTime(u *syscall.Rusage) time.Duration {
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
