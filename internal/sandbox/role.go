package sandbox

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"farm/internal/sandbox/role"
)

// The sandbox starts this binary again for its helper processes. A role tells the new process which
// helper to be, and is also its name. The names lack the word "farm", so that "pkill farm" spares
// the processes that clean up after it.
const (
	guardRole      = "task-guard"
	supervisorRole = "task-supervisor"
	witnessRole    = "task-witness"
)

// startTimeout limits the time until a process in a role answers.
const startTimeout = 30 * time.Second

// maxLandlock limits the version of Landlock, so that tests can imitate an older kernel. 0 means no
// limit.
var maxLandlock int

// init takes over a process that has a role. Package launcher has done that for its own role.
func init() {
	role.TakeOver(guardRole, guard)
	role.TakeOver(supervisorRole, supervise)
	role.TakeOver(witnessRole, witness)
}

// roleCommand returns the command for a role. The last of the files is its link.
func roleCommand(name string, attr *syscall.SysProcAttr, files ...*os.File) *exec.Cmd {
	const firstExtraFile = 3 // the descriptor of files[0]
	linkFD := firstExtraFile + len(files) - 1
	// A confined thread may not signal other threads. Without asynchronous preemption, the Go
	// runtime does not try.
	env := []string{role.LinkVariable + "=" + strconv.Itoa(linkFD), "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1"}
	return &exec.Cmd{Path: self, Args: []string{name}, Env: env, Dir: "/", ExtraFiles: files, SysProcAttr: attr}
}

// fault is an error in a form that can cross a link. The zero value means success.
type fault struct {
	Text  string        // of a fault of the sandbox
	Cause syscall.Errno // of that fault; 0 if it has none
	Start syscall.Errno // the reason why the user's executable does not start
}

func faultOf(err error) fault {
	if err == nil {
		return fault{}
	}
	if start, ok := errors.AsType[*StartError](err); ok {
		return fault{Start: start.Err}
	}
	cause, _ := errors.AsType[syscall.Errno](err)
	return fault{Text: err.Error(), Cause: cause}
}

// err reverses faultOf. The name of the executable completes a *StartError.
func (f fault) err(executable string) error {
	switch {
	case f.Start != 0:
		return &StartError{Name: executable, Err: f.Start}
	case f.Cause != 0:
		return systemError{text: f.Text, cause: f.Cause}
	case f.Text != "":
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

// awaitReady sends the first message to a process in a role, and returns the error with which that
// process answers.
func (l *link) awaitReady(name string, greeting any) error {
	_ = l.file.SetDeadline(time.Now().Add(startTimeout))
	defer func() { _ = l.file.SetDeadline(time.Time{}) }()
	var answer fault
	err := l.send(greeting)
	if err == nil {
		err = l.receive(&answer)
	}
	if err != nil {
		return fmt.Errorf("the process %s has not started: %w", name, err)
	}
	return answer.err(name)
}

func exitOf(status syscall.WaitStatus) Exit {
	if status.Signaled() {
		return Exit{Code: noExitCode, Signal: status.Signal()}
	}
	return Exit{Code: status.ExitStatus()}
}

func processorTime(u *syscall.Rusage) time.Duration {
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
