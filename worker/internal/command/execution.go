package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"farm/api"
	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/sandbox"
	"farm/internal/work/argv"
	"farm/worker/internal/outcome"
	"farm/worker/internal/subprocess"
	"farm/worker/internal/workdir"
)

const (
	// Grace is the time between SIGTERM and SIGKILL.
	Grace = 5 * time.Second
	// discardGrace replaces Grace when the worker stops, or when another worker may already have the task.
	discardGrace = time.Second
	// troubleDelay is the time for which a slot stays occupied after a fault of the worker, so that other workers get the task.
	troubleDelay = time.Second
)

// execution is one attempt. Its goroutine owns all fields that no lock guards.
type execution struct {
	*Executor
	attempt *attempts.Attempt
	grant   agent.Grant
	// ctx ends when the command must stop. Its cause is a taskError or an error of the folder.
	ctx  context.Context
	stop context.CancelCauseFunc

	usage          *api.Usage // nil if the command has not run
	stdout, stderr subprocess.Capture
	reserved       int64  // bytes of the budget that the result uses
	lostFile       string // a file that the command has created, if the task keeps none

	// The lock of output guards these fields while the command runs.
	result     spool
	lastErrors subprocess.Tail

	// The agent's lock guards these fields.
	tree       *sandbox.Tree // nil unless the command runs
	output     *subprocess.Output
	countedCPU time.Duration
	discarded  bool
}

// taskError is an error for which the attempt fails, instead of going back to the farm.
type taskError struct{ *outcome.Failure }

func (c taskError) Error() string { return c.Text() }

// Start implements agent.Execution.
func (x *execution) Start(a *attempts.Attempt) {
	x.attempt, x.grant = a, x.agent.Granted(a)
	x.ctx, x.stop = context.WithCancelCause(context.Background())
	x.running[x] = struct{}{}
	x.busy.Go(x.run)
}

// Cancel implements agent.Execution.
func (x *execution) Cancel() { x.stop(taskError{outcome.Stopped()}) }

// Discard implements agent.Execution.
func (x *execution) Discard() {
	x.Cancel()
	x.discarded = true
	if x.tree != nil {
		time.AfterFunc(discardGrace, x.tree.Kill)
	}
}

// countCPU adds the processor time of the command up to the given total to the use of the worker. The caller must
// hold the lock.
func (x *execution) countCPU(total time.Duration) {
	x.usedCPU += max(total-x.countedCPU, 0)
	x.countedCPU = max(total, x.countedCPU)
}

// run runs the attempt and reports its end.
func (x *execution) run() {
	defer x.stop(nil)
	report, err := x.runInFolder()
	if err != nil {
		x.cfg.Budget.Release(x.reserved)
		if f := x.failureOf(err); f != nil {
			report = x.report(nil, f)
		} else {
			x.cfg.Log.Error("cannot run a command, so the task goes back to the farm", "task", x.attempt.Task, "error", err)
			select {
			case <-time.After(troubleDelay):
			case <-x.ctx.Done():
			}
		}
	}
	x.agent.Lock()
	defer x.agent.Unlock()
	delete(x.running, x)
	if report.Complete != nil {
		x.agent.Finish(x.attempt, report)
	} else {
		x.agent.Return(x.attempt)
	}
	x.agent.Dispatch()
}

// runInFolder returns the report of a success, or an error for failureOf.
func (x *execution) runInFolder() (none attempts.Report, err error) {
	a := x.attempt
	if err := cmp.Or(argv.Check(a.Work.Argv), argv.CheckEnv(a.Work.Env)); err != nil {
		return none, taskError{outcome.FailureOf(outcome.Invalid, err, true)}
	}
	grants, err := x.cfg.Grants.Select(a.Assign.Grants)
	if err != nil {
		return none, err
	}
	own := a.Assign.GetAttached()
	contents := workdir.Contents{Shared: cmp.Or(own.GetShared(), a.JobSpec.GetAttached().GetShared()), Input: own.GetInput(), Links: grants.Links()}
	folder, err := x.cfg.Dir.Take(contents.Shared)
	if err != nil {
		return none, err
	}
	if err := folder.Prepare(x.ctx, contents); err != nil {
		folder.Remove()
		return none, cmp.Or(context.Cause(x.ctx), err)
	}
	defer folder.Release()
	x.result.dir = folder.Temp()
	defer x.result.close()
	if err := x.execute(folder); err != nil {
		return none, err
	}
	value, err := x.value()
	if err != nil {
		return none, err
	}
	if !a.Work.KeepFiles {
		x.lostFile = folder.Created(x.ctx)
	}
	report := x.report(value, nil)
	if budget, n := x.cfg.Budget, x.reserved; n > 0 {
		report.Release = func() { budget.Release(n) }
	}
	if report.Ending == api.Ending_SUCCESS && a.Work.KeepFiles {
		if err := folder.Collect(x.ctx, &report); err != nil {
			return none, cmp.Or(context.Cause(x.ctx), err)
		}
	}
	return report, nil
}

// execute runs the command until all its processes have ended. It returns nil if the command has succeeded.
func (x *execution) execute(folder *workdir.Folder) error {
	if err := context.Cause(x.ctx); err != nil {
		return err
	}
	tree, output, err := x.start(folder)
	if err != nil {
		return err
	}
	defer output.Close()
	x.agent.Lock()
	x.tree, x.output = tree, output
	if x.discarded {
		x.Discard()
	}
	x.agent.Unlock()
	defer context.AfterFunc(x.ctx, tree.Stop)()
	var timer *time.Timer
	if timeout := time.Duration(x.attempt.Assign.Timeout); timeout > 0 {
		timer = time.AfterFunc(timeout, func() { x.stop(taskError{outcome.TimedOut(timeout)}) })
	}
	stopWatch := folder.Watch(tree.HiddenBytes, func(err error) {
		x.stop(err)
		tree.Kill() // it would go on filling the disk
	})

	exit, err := tree.Wait()

	if timer != nil {
		timer.Stop()
	}
	stopWatch()
	x.agent.Lock()
	x.tree = nil
	x.countCPU(exit.CPU)
	x.agent.Unlock()
	x.stdout, x.stderr = output.End(false)
	x.usage = &api.Usage{Cpu: int64(exit.CPU), PeakMemory: exit.Peak}
	if err = cmp.Or(context.Cause(x.ctx), err); err != nil {
		return x.explain(err, folder)
	}
	return x.checkExit(exit)
}

// start starts the command, and collects its output.
func (x *execution) start(folder *workdir.Folder) (*sandbox.Tree, *subprocess.Output, error) {
	var ours, theirs [2]*os.File
	var err error
	closeAll := func(files [2]*os.File) {
		for _, f := range files {
			_ = f.Close() // a pipe has nothing to flush, and nil is harmless
		}
	}
	for i := 0; i < len(ours) && err == nil; i++ {
		ours[i], theirs[i], err = os.Pipe()
	}
	defer closeAll(theirs)
	var output *subprocess.Output
	if err == nil {
		output, err = subprocess.NewOutput(ours[0], ours[1], x.cfg.Stored.OutputBytes)
	}
	if err != nil {
		closeAll(ours)
		return nil, nil, err
	}
	output.Observe = x.observe
	output.Begin(subprocess.OutputOf(x.agent, x.attempt))
	tree, err := x.cfg.Commands.Start(sandbox.Command{Argv: x.attempt.Work.Argv, Env: x.environment(folder),
		Folders: []string{folder.Path(), folder.Temp()}, Stdout: theirs[0], Stderr: theirs[1], Memory: x.grant.Memory, Grace: Grace})
	if err != nil {
		output.Close()
		return nil, nil, x.explain(err, folder)
	}
	return tree, output, nil
}

var errTooMuchOutput = taskError{&outcome.Failure{Kind: outcome.Limit, Permanent: true,
	Message: "standard output is over the limit of " + outcome.FormatSize(argv.MaxOutput), Advice: "let the command write a file, and get that with --out-dir"}}

// observe receives all output of the command.
func (x *execution) observe(stderr bool, data []byte) {
	switch {
	case stderr:
		x.lastErrors.Add(data)
	case x.result.size()+int64(len(data)) > argv.MaxOutput:
		x.stop(errTooMuchOutput)
	default:
		x.result.add(data)
	}
}

// checkExit returns the taskError for an end that is no success.
func (x *execution) checkExit(exit sandbox.Exit) error {
	switch {
	case errors.Is(exit.Exceeded, sandbox.ErrMemory) && x.grant.Memory > 0:
		return taskError{outcome.OutOfMemory(x.grant.Memory)}
	case errors.Is(exit.Exceeded, sandbox.ErrMemory):
		return taskError{&outcome.Failure{Kind: outcome.Memory, Message: "out of memory", Advice: "state what the command needs with --memory"}}
	case exit.Exceeded != nil:
		return taskError{&outcome.Failure{Kind: outcome.Limit, Message: exit.Exceeded.Error()}}
	case exit.Signal != 0:
		return taskError{&outcome.Failure{Kind: outcome.Crash, Message: exit.String()}}
	case exit.Code != 0:
		return taskError{&outcome.Failure{Kind: outcome.Exit, Message: exit.String()}}
	}
	return nil
}

// explain turns the error of a program that cannot start into a taskError, and returns other errors as they are. The
// failure is not permanent, because another worker may have the program.
func (x *execution) explain(err error, folder *workdir.Folder) error {
	e, ok := errors.AsType[*sandbox.StartError](err)
	if !ok {
		return err
	}
	name := x.attempt.Work.Argv[0]
	path := name
	if !filepath.IsAbs(name) {
		path = filepath.Join(folder.Path(), name)
	}
	_, missing := os.Stat(path)
	var advice string
	switch e.Err {
	case syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE, syscall.ETXTBSY: // the worker's trouble
		return err
	case syscall.ENOEXEC:
		advice = "it is neither built for this machine nor a script that begins with #!"
	case syscall.ENOENT:
		switch {
		case missing == nil && strings.Contains(name, "/"):
			advice = "its interpreter or loader is missing; check the #! line of a script, also for a Windows line end"
		case strings.ContainsAny(name, " |;<>"):
			advice = "there is no such program: write each argument as a word of its own, or use --shell"
		default:
			advice = "there is no such program: install it there, choose workers with --label, or send it with a relative path such as ./" + filepath.Base(name)
		}
	default:
		advice = e.Err.Error()
	}
	return taskError{&outcome.Failure{Kind: outcome.Exit, Message: fmt.Sprintf("cannot start %.200q", name), Advice: advice}}
}

// failureOf returns the failure for an error, or nil if the task is not to blame.
func (x *execution) failureOf(err error) *outcome.Failure {
	var f outcome.Failure
	if e, ok := errors.AsType[*workdir.TaskError](err); ok {
		f = *outcome.FailureOf(outcome.Limit, e, e.Permanent)
	} else if c, ok := errors.AsType[taskError](err); ok {
		f = *c.Failure
	} else {
		return nil
	}
	if f.Kind != outcome.Cancelled {
		f.Message += " on worker " + x.cfg.Worker
		f.Message, f.Advice = f.Text()+x.lastErrors.Text(), ""
	}
	return &f
}

// value returns the result of a command that has succeeded. It waits until the worker has memory for a large one.
func (x *execution) value() ([]byte, error) {
	if n := x.result.size(); n >= outcome.LargeResponse {
		x.reserved = x.cfg.Budget.Reserve(2*n, func() bool { return x.ctx.Err() != nil })
		if x.reserved == 0 {
			return nil, context.Cause(x.ctx)
		}
	}
	out, err := x.result.bytes()
	return argv.EncodeOutput(out), err
}

// report returns the report for a result, or for a failure.
func (x *execution) report(value []byte, f *outcome.Failure) attempts.Report {
	a := x.attempt
	r := &api.Complete{Task: a.Task, Attempt: a.Number, Epoch: a.Assign.Epoch, Base: a.Base, Took: int64(time.Since(a.Started)),
		Usage: x.usage, Outcome: subprocess.OutcomeOf(x.stdout, x.stderr)}
	r.Outcome.Discarded = x.lostFile
	r.Outcome.Value = value
	if f == nil && a.JobSpec.GetFoldCall() != "" && a.JobSpec.GetKind() == a.Assign.Kind {
		r.Outcome.ResultType = argv.OutputType
	}
	return attempts.Report{Complete: r, Chunks: x.cfg.Stored.Seal(r, a.Assign, f)}
}
