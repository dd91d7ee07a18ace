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
	"farm/internal/worker/internal/outcome"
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

// findHere sets x.here and x.mark if the task runs in the folder of its client.
func (x *execution) findHere() (err error) {
	a := &x.attempt
	if a.Assign.Folder == "" {
		return nil
	}
	h := a.JobSpec.GetHere()
	if a.Assign.Folder != here.Need(a.Assign.Job, h) || here.Check(h) != nil {
		return fail(outcome.FailureOf(outcome.Invalid, errors.New("the task needs a folder that its job does not describe"), true))
	}
	x.here = h
	if hidden := cmp.Or(x.cfg.Commands.Hides(h.Folder.Path), x.cfg.Commands.Hides(h.Mark.Path)); hidden != "" {
		return x.elsewhere(fmt.Errorf("its sandbox hides %s", hidden))
	}
	if x.mark, err = here.Open(h); err != nil {
		return x.elsewhere(err)
	}
	return nil
}

// elsewhere returns the error for a folder that this worker cannot use, unless the cause is a
// passing shortage.
func (x *execution) elsewhere(err error) error {
	if errno, _ := errors.AsType[syscall.Errno](err); runner.IsShortage(errno) {
		return err
	}
	return runner.Elsewhere(fmt.Errorf("worker %s cannot use the folder %s: %w", x.cfg.Worker, x.here.Folder.Path, err))
}

// claim waits until no other attempt for the same input runs, nor another job's attempt with the
// same command line, and locks that input.
func (x *execution) claim() error {
	a := &x.attempt
	for end := time.Now().Add(lockWait); ; {
		// Work.First is the position of the input in its job.
		err := here.Claim(x.mark, here.Attempt{Input: a.Work.First, Order: a.Assign.Order, Number: a.Number})
		if err == nil {
			x.line, err = here.ClaimLine(x.here, a.Work)
		}
		switch {
		case err == nil:
			return nil
		case errors.Is(err, here.ErrSuperseded), errors.Is(err, here.ErrPosition): // the farm ignores the report of an old attempt
			return fail(outcome.FailureOf(outcome.Invalid, err, true))
		case !errors.Is(err, here.ErrBusy) && !errors.Is(err, here.ErrOtherJob):
			return x.elsewhere(err)
		case time.Now().After(end):
			return runner.Passing(err)
		}
		select {
		case <-time.After(lockPause/2 + rand.N(lockPause)):
		case <-x.ctx.Done():
			return context.Cause(x.ctx)
		}
	}
}

// closeMark releases the locks that the worker holds for the attempt.
func (x *execution) closeMark() {
	closeLocked(&x.mark)
	closeLocked(&x.line)
}

func closeLocked(f **os.File) {
	if *f != nil {
		_ = (*f).Close() // the lock works even if the write of here.Claim has failed
		*f = nil
	}
}

// startHere starts a command in the folder of its client. If the sandbox would keep it from
// creating files there, a command of the worker's owner runs without the sandbox.
func (x *execution) startHere(cmd sandbox.Command) (*sandbox.Tree, error) {
	defer closeLocked(&x.mark) // a worker that freezes must not keep the input from other workers
	if err := x.claim(); err != nil {
		return nil, err
	}
	cmd.Dir, cmd.Lock, cmd.Umask = x.here.Folder.Path, x.mark, x.here.Umask
	cmd.MustCreate = x.cfg.OwnCommands != nil && x.cfg.Owner.Admit(x.attempt.Assign) == nil
	tree, err := x.cfg.Commands.Start(cmd)
	closed, isClosed := errors.AsType[*sandbox.ClosedError](err)
	if !isClosed {
		return tree, err
	}
	x.attempt.Notice = "your commands run without the sandbox on worker " + x.cfg.Worker + ", because " + closed.Error()
	x.warnOfOwn.Do(func() {
		x.Log.Warn("commands with --here of one token run without the sandbox", "token", x.cfg.Owner.Owner, "reason", closed)
	})
	return x.cfg.OwnCommands.Start(cmd)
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

// addHere adds the variables of a client and of its folder to env.
func addHere(env []string, h *api.Here) []string {
	own := len(env)
	for _, v := range h.Env {
		env = setVariable(env, own, v)
	}
	return setVariable(env, len(env), "PWD="+h.Folder.Path)
}
