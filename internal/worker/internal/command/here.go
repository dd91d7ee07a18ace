package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"time"

	"farm/internal/api"
	"farm/internal/command/here"
	"farm/internal/sandbox"
	"farm/internal/worker/internal/runner"
)

// With --here, a command runs in the folder of its client, which the worker must see on a shared
// file system. The client has put a marker file (the mark) there. Opening that file shows that the
// worker sees the same folder, and locks on it keep two attempts from running the same input at
// once.

const (
	// lockWait is the time for which an attempt waits for the end of an earlier one. The task then
	// goes back to the farm, which shows it as a problem if that keeps happening.
	lockWait = 10 * time.Second
	// lockPause is the mean time between two tries. It varies, so that two jobs do not meet again
	// and again.
	lockPause = 50 * time.Millisecond
)

// openClientFolder sets ex.here and ex.markerFile if the task runs in the folder of its client.
func (ex *execution) openClientFolder() (err error) {
	a := &ex.attempt
	if a.Assign.Folder == "" {
		return nil
	}
	spec := a.JobSpec.GetHere()
	if a.Assign.Folder != here.Need(a.Assign.Job, spec) || here.Check(spec) != nil {
		return failAsInvalid(errors.New("the task needs a folder that its job does not describe"))
	}
	ex.here = spec
	if hidden := cmp.Or(ex.cfg.Commands.Hides(spec.Folder.Path), ex.cfg.Commands.Hides(spec.Mark.Path)); hidden != "" {
		return ex.unusableFolderError(fmt.Errorf("its sandbox hides %s", hidden))
	}
	if ex.markerFile, err = here.Open(spec); err != nil {
		return ex.unusableFolderError(err)
	}
	return nil
}

// unusableFolderError returns the error for a folder that this worker cannot use, unless the cause
// is a temporary shortage.
func (ex *execution) unusableFolderError(err error) error {
	if errno, _ := errors.AsType[syscall.Errno](err); runner.IsShortage(errno) {
		return err
	}
	return runner.Elsewhere(fmt.Errorf("worker %s cannot use the folder %s: %w", ex.cfg.Worker, ex.here.Folder.Path, err))
}

// lockInput waits until no other attempt for the same input runs, nor another job's attempt with
// the same command line, and locks that input.
func (ex *execution) lockInput() error {
	a := &ex.attempt
	deadline := time.Now().Add(lockWait)
	for {
		// Work.First is the position of the input in its job.
		err := here.Claim(ex.markerFile, here.Attempt{Input: a.Work.First, Order: a.Assign.Order, Number: a.Number})
		if err == nil {
			ex.commandLineLock, err = here.ClaimLine(ex.here, a.Work)
		}
		isLocked := errors.Is(err, here.ErrBusy) || errors.Is(err, here.ErrOtherJob)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, here.ErrSuperseded), errors.Is(err, here.ErrPosition):
			// ErrPosition is lasting: the job has too many inputs. After ErrSuperseded the failure
			// does no harm, because the farm ignores the report of an old attempt.
			return failAsInvalid(err)
		case !isLocked:
			return ex.unusableFolderError(err)
		case time.Now().After(deadline):
			return runner.Passing(err) // a temporary fault, which uses no retry
		}
		select {
		case <-time.After(lockPause/2 + rand.N(lockPause)):
		case <-ex.ctx.Done():
			return context.Cause(ex.ctx)
		}
	}
}

// releaseLocks releases the locks that the worker holds for the attempt.
func (ex *execution) releaseLocks() {
	closeAndClear(&ex.markerFile)
	closeAndClear(&ex.commandLineLock)
}

func closeAndClear(f **os.File) {
	if *f != nil {
		_ = (*f).Close() // the lock works even if the write of here.Claim has failed
		*f = nil
	}
}

// startHere starts a command in the folder of its client. If the sandbox would keep it from
// creating files there, a command that Config.Owner admits runs without the sandbox.
func (ex *execution) startHere(cmd sandbox.Command) (*sandbox.Tree, error) {
	// The lock of the input lasts while any process has the marker file open. The worker hands the
	// file over in cmd.Lock and closes its own copy, so that a worker that freezes does not keep the
	// input from other workers.
	defer closeAndClear(&ex.markerFile)
	if err := ex.lockInput(); err != nil {
		return nil, err
	}
	cmd.Dir, cmd.Lock, cmd.Umask = ex.here.Folder.Path, ex.markerFile, ex.here.Umask
	// With MustCreate, Start returns a ClosedError if the sandbox would forbid new files.
	cmd.MustCreate = ex.cfg.OwnCommands != nil && ex.cfg.Owner.Admit(ex.attempt.Assign) == nil
	tree, err := ex.cfg.Commands.Start(cmd)
	closed, isClosed := errors.AsType[*sandbox.ClosedError](err)
	if !isClosed {
		return tree, err
	}
	ex.attempt.Notice = "your commands run without the sandbox on worker " + ex.cfg.Worker + ", because " + closed.Error()
	ex.logUnsandboxed.Do(func() {
		ex.Log.Warn("commands with --here of one token run without the sandbox", "token", ex.cfg.Owner.Owner, "reason", closed)
	})
	return ex.cfg.OwnCommands.Start(cmd)
}

// hereVariables returns the variables that stand in for commonVariables in the folder of a client.
// The client's variables replace the search paths and the locale of the worker altogether, so that
// two environments never mix.
func hereVariables(cfg Config) []string {
	env := []string{defaultPath, "FARM_WORKER=" + cfg.Worker, unbuffered}
	for _, name := range append(inheritedGPUVariables(cfg), cfg.Passed...) {
		if value, ok := os.LookupEnv(name); ok {
			env = setVariable(env, len(env), name+"="+value)
		}
	}
	return env
}

// addClientVariables adds the variables of a client and of its folder to env.
func addClientVariables(env []string, h *api.Here) []string {
	replaceable := len(env)
	for _, v := range h.Env {
		env = setVariable(env, replaceable, v)
	}
	return setVariable(env, len(env), "PWD="+h.Folder.Path)
}
