package command

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/memory"
	"farm/internal/base/memory/headroom"
	"farm/internal/command/argv"
	"farm/internal/sandbox"
	"farm/internal/sandbox/confine"
	"farm/internal/work/mapjob"
	"farm/internal/work/resources"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
	"farm/internal/worker/internal/workdir"
)

const (
	// Grace is the time between SIGTERM and SIGKILL.
	Grace = 5 * time.Second
	// LingerIdle is the time for which the processes that a command leaves can go on without much
	// use of the processor.
	LingerIdle = 5 * time.Second
	// LingerMost is the time for which they can go on at most.
	LingerMost = time.Minute
	// discardGrace replaces Grace when the worker stops, or when another worker may already have
	// the task.
	discardGrace = time.Second
)

// execution is one attempt. Its goroutine owns all fields that no lock guards.
type execution struct {
	*Executor
	attempt runner.Attempt
	grants  sandbox.Grants // those that the task has asked for
	here    *api.Here      // nil unless the command runs in the folder of its client
	home    string         // the private HOME, without here
	folders inputFolders   // its copies of the folders that Slurm's site has made for the job
	mark    *os.File       // marker file in the client's folder, which holds the input's lock until the start
	line    *os.File       // lock that keeps other jobs from running the same command line there
	stdin   *workdir.Stdin // nil unless the task belongs to a stage
	// The packages in the worker's home folder, from userPythons and userLibraries.
	pythons, libraries []string
	// ctx ends when the command must stop. Its cause is a runner.TaskError, runner.ErrSignalled or
	// an error of the folder.
	ctx  context.Context
	stop context.CancelCauseFunc
	// wanted ends only with Cancel, and not with a failure such as a timeout.
	wanted context.Context
	cancel context.CancelCauseFunc

	// The lock of output guards these fields while the command runs.
	result     spool
	lastErrors subprocess.Tail

	// The agent's lock guards these fields.
	tree      *sandbox.Tree // nil unless the command runs
	discarded bool
	// These change only while the command runs.
	warned  bool            // its steps may have got the warning of Slurm
	binding sandbox.Binding // the CPUs to which it was bound at the last check
	crowded bool            // it has bound itself to the same CPUs as another command
}

// fail returns the error that makes the attempt fail. Any other error is a fault of the worker, so
// the task would go back to the farm.
func fail(f *outcome.Failure) error { return runner.TaskError{Failure: f} }

// watchedTree is a runner.Process.
type watchedTree struct{ *sandbox.Tree }

func (t watchedTree) Sample() (cpu time.Duration, memory int64) {
	used := t.Usage()
	return used.CPU, used.Memory
}

// Start implements agent.Execution.
func (x *execution) Start(a *attempts.Attempt) {
	x.Begin(&x.attempt, a, x)
	x.wanted, x.cancel = context.WithCancelCause(context.Background())
	x.ctx, x.stop = context.WithCancelCause(x.wanted)
	x.Go(x.run)
}

// Cancel implements agent.Execution.
func (x *execution) Cancel() { x.cancel(fail(outcome.Stopped())) }

// Discard implements agent.Execution.
func (x *execution) Discard() {
	x.Cancel()
	x.discarded = true
	if x.tree != nil {
		time.AfterFunc(discardGrace, x.tree.Kill)
	}
}

// run runs the attempt and reports its end.
func (x *execution) run() {
	memory.GrowStack()
	defer x.cancel(nil)
	report, err := x.runInFolder()
	if err != nil {
		report = x.attempt.ReportError(x.ctx, err, x.failureOf(err))
	}
	x.Agent.Lock()
	defer x.Agent.Unlock()
	x.attempt.End(report)
	x.Agent.Dispatch()
}

// hideNodes keeps the data of this user's nodes from the command.
func (x *execution) hideNodes(task *api.Assign) error {
	if x.cfg.Plain == nil {
		nodes := x.NodePaths(task)
		x.cfg.Commands.HideFound(nodes.Own, nodes.Others)
	}
	return x.CheckGranted(task, x.grants, x.cfg.Plain)
}

// runInFolder returns the report of a success or of a failure with files, or an error for
// failureOf.
func (x *execution) runInFolder() (none attempts.Report, err error) {
	a := &x.attempt
	if err := cmp.Or(argv.Check(a.Work.Argv), argv.CheckEnv(a.Work.Env)); err != nil {
		return none, fail(outcome.FailureOf(outcome.Invalid, err, true))
	}
	if err := x.cfg.Plain.Admit(a.Assign); err != nil {
		return none, err
	}
	if x.grants, err = x.cfg.Grants.Select(a.Assign.Grants); err != nil {
		return none, runner.Lasting(err)
	}
	if err := x.lookAtHome(); err != nil {
		return none, err
	}
	if err := x.findHere(); err != nil {
		return none, err
	}
	defer x.closeMark()
	contents := workdir.Contents{Shared: a.SharedFiles(), Input: a.Assign.GetAttached().GetInput(), Links: x.grants.Links(),
		Folders: a.Work.Folders, Attributes: a.Work.FileAttributes}
	if len(a.Assign.Feeds) > 0 {
		x.stdin = x.cfg.Dir.NewStdin()
		defer x.stdin.Close()
		if err := x.cfg.Dir.WithSpace(x.ctx, nil, func() error { return x.readProducts(&contents) }); err != nil {
			return none, cmp.Or(context.Cause(x.ctx), err)
		}
	}
	folder, err := a.TakeFolder(x.ctx, x.cfg.Dir, contents)
	if err != nil {
		return none, cmp.Or(context.Cause(x.ctx), err)
	}
	defer folder.Release()
	home, err := a.MakeHome(x.ctx, x.cfg.Dir, folder) // also for TMPDIR
	if err != nil {
		return none, err
	}
	if x.here == nil {
		x.home = home
		if err := x.cfg.Dir.WithSpace(x.ctx, folder, func() error { return showUserPackages(os.Getenv("HOME"), home, x.pythons) }); err != nil {
			return none, a.CheckFolder(folder, err)
		}
	}
	x.result.dir = folder.Temp()
	defer x.result.close()
	files, err := x.watchNamed(func(path string) bool { return x.cfg.Commands.Hides(path) != "" })
	if err != nil {
		return none, err
	}
	defer files.Close()
	if err := a.CheckFolder(folder, x.execute(folder)); err != nil {
		f := x.failureOf(err)
		if f == nil || runner.IsFault(err) || !a.Work.KeepFailedFiles {
			return none, err
		}
		report := a.Seal(a.NewReport(), f)
		a.CollectFailed(x.wanted, x.cfg.Dir, folder, &report)
		return report, nil
	}
	left, err := x.leftFiles(files)
	if err != nil {
		return none, err
	}
	value, err := x.value()
	if err != nil {
		return none, err
	}
	if a.DiscardsFiles() {
		folder.Count(x.wanted, &a.Lost)
	}
	folder.CountHome(x.wanted, &a.Lost)
	// If the command has also created files, it may have replaced the removed one, as gzip does.
	if name := folder.Removed(); name != "" && !folder.HasCreated(x.ctx) {
		a.Notice = fmt.Sprintf("warning: the command has removed only its private copy of %.200q, and your file remains; --here runs it on your own files", name)
	}
	report := x.report(value, left)
	if a.KeepsFiles(report) {
		if err := a.Collect(x.ctx, x.cfg.Dir, folder, &report); err != nil {
			return none, cmp.Or(context.Cause(x.ctx), err)
		}
	}
	return report, nil
}

// execute runs the command until all its processes have ended. It returns nil if the command has
// succeeded.
func (x *execution) execute(folder *workdir.Folder) error {
	if err := context.Cause(x.ctx); err != nil {
		return err
	}
	witness, err := x.Witness()
	if err != nil {
		return err
	}
	x.attempt.Witness = witness
	err = x.copySiteFolders()
	defer x.folders.release()
	if err != nil {
		return err
	}
	killsBefore := confine.RecentMemoryKills()
	tree, output, err := x.start(folder)
	if err != nil {
		return err
	}
	began := time.Now()
	defer output.Close()
	x.Agent.Lock()
	x.tree, x.running[x] = tree, true
	x.attempt.Watch(watchedTree{tree}, output, 0)
	if x.discarded { // Discard came before the tree existed, so repeat it
		x.Discard()
	}
	x.Agent.Unlock()
	defer context.AfterFunc(x.ctx, tree.Stop)()
	stopWatch := folder.Watch(tree.HiddenBytes, func(err error) {
		x.stop(err)
		tree.Kill() // it would go on filling the disk
	})

	exit, err := x.wait(tree, witness)

	stopWatch()
	x.attempt.Ran = err == nil || errors.Is(err, sandbox.ErrSupervisor)
	x.Agent.Lock()
	x.tree = nil
	delete(x.running, x)
	x.attempt.Unwatch(exit.CPU)
	x.Agent.Unlock()
	if exit.CutShort {
		output.Append("farm: the command has left processes in the background, and farm has ended them")
	}
	note, outOfMemory := explainByMemory(exit, killsSince(killsBefore, exit))
	if note != "" {
		output.Append(note)
	}
	outdated := x.noteCauses(tree, output, folder, exit)
	x.attempt.Stdout, x.attempt.Stderr = output.End(false)
	x.attempt.Usage = &api.Usage{Cpu: int64(exit.CPU), PeakMemory: exit.Peak}
	if err = cmp.Or(context.Cause(x.ctx), err); err != nil {
		return x.explain(err, folder)
	}
	if exit.Exceeded == nil || witness.Signalled() {
		err = x.attempt.CheckSignals(x.ctx, witness, endingOf(exit), time.Since(began))
	}
	return cmp.Or(err, x.checkWarning(exit), outdated, outOfMemory, x.checkExit(exit), x.checkBackground(exit))
}

// noteCauses adds a line to standard error for each way in which its folders or the sandbox have
// affected a command. It returns a fault of the worker if the sandbox would not hinder another
// attempt.
func (x *execution) noteCauses(tree *sandbox.Tree, output *subprocess.Output, folder *workdir.Folder, exit sandbox.Exit) error {
	var messages string
	output.Observed(func() { messages = x.lastErrors.Text() })
	unexplained := messages
	p := x.places(folder)
	if exit.Code == 0 { // a script goes on after a failed line, and a tool can skip its work
		x.attempt.Notice = cmp.Or(x.attempt.Notice, p.unusedFolderNotice())
		p.created = nil // so that no hint blames the folders from --out-dir
	}
	x.noteHiddenGPUs()
	x.noteSharing(output, folder)
	x.noteCrowding()
	if hint := p.hint(messages); hint != "" {
		output.Append("farm: " + hint)
		unexplained = ""
	}
	for _, note := range tree.Explain(unexplained) {
		output.Append("farm: " + note)
	}
	return tree.Outdated(messages)
}

// checkBackground returns the error of a command whose background jobs farm has ended in the middle
// of their work. They may have been a monitor that nobody needs any more, or the writer of the
// result, and only the user knows which.
func (x *execution) checkBackground(exit sandbox.Exit) error {
	if !exit.Unfinished {
		return nil
	}
	f := &outcome.Failure{Kind: outcome.Exit, Permanent: true, Message: "the command has left unfinished processes in the background",
		Advice: `end its script with "wait" if their work matters, and otherwise stop them, as with "kill $!"`}
	// Work that was stored without a choice for its leftovers keeps its result.
	if x.attempt.Leftovers() == api.Leftovers_LEFTOVERS_UNSTATED {
		x.attempt.Notice = "warning: " + f.Text()
		return nil
	}
	return fail(f)
}

// wait waits for the end of a command. It stops the command after its timeout, or when it can have
// no result any more.
func (x *execution) wait(tree *sandbox.Tree, witness *sandbox.Witness) (sandbox.Exit, error) {
	var late <-chan time.Time
	timeout := x.attempt.Timeout(0) // 0: no timeout
	if timeout > 0 {
		late = time.After(timeout)
	}
	// After a signal to all processes, the command has some time to end by itself.
	var spared <-chan time.Time
	for signalled := witness.Done(); ; {
		select {
		case <-tree.Done():
			return tree.Wait()
		case <-signalled:
			signalled, spared = nil, time.After(x.timeAfter(witness.Signal()))
		case <-spared:
			if !x.Stops() { // otherwise the command has the rest of the drain to clean up
				x.stop(runner.ErrSignalled)
			}
		case <-late:
			switch {
			case witness.Signalled():
				x.stop(runner.ErrSignalled)
			case tree.Lingers(): // the command itself has ended in time
				tree.Stop()
			default:
				x.stop(fail(outcome.TimedOut(timeout)))
			}
		}
	}
}

// endingOf classifies the end of a command.
func endingOf(exit sandbox.Exit) runner.Ending {
	switch {
	case exit.Code == 0:
		return runner.Succeeded
	// A shell reports the signal of its child as killedChild plus the number of that signal.
	case sandbox.EndingSignals.Has(exit.Signal), sandbox.EndingSignals.Has(syscall.Signal(exit.Code - killedChild)):
		return runner.Killed
	}
	return runner.Failed
}

// start starts the command, and collects its output.
func (x *execution) start(folder *workdir.Folder) (*sandbox.Tree, *subprocess.Output, error) {
	env := x.environment(folder)
	if err := x.checkExported(env); err != nil {
		return nil, nil, err
	}
	stdin, err := x.stdin.MoveTo(folder)
	if err != nil {
		return nil, nil, err
	}
	var ours, theirs [2]*os.File
	closeAll := func(files [2]*os.File) {
		for _, f := range files {
			_ = f.Close() // a pipe has nothing to flush, and nil is harmless
		}
	}
	for i := 0; i < len(ours) && err == nil; i++ {
		ours[i], theirs[i], err = subprocess.OutputPipe()
	}
	defer closeAll(theirs)
	var output *subprocess.Output
	if err == nil {
		output, err = subprocess.NewOutput(ours[0], ours[1], x.Stored.OutputBytes)
	}
	if err != nil {
		closeAll(ours)
		return nil, nil, err
	}
	output.Observe = x.observe
	output.Begin(subprocess.OutputOf(x.Agent, x.attempt.Attempt))
	start := x.cfg.Commands.Start
	if x.here != nil {
		start = x.startHere
	}
	tree, err := start(sandbox.Command{Argv: x.attempt.Work.Argv, Env: env, Stdin: stdin,
		Folders: []string{folder.Path(), folder.Temp()}, Stdout: theirs[0], Stderr: theirs[1], Memory: x.attempt.Grant.Memory, Grace: Grace,
		Linger: sandbox.Linger{Idle: LingerIdle, Most: LingerMost, Warning: syscall.Signal(x.warning.Signal), Warned: x.warning.Lead},
		Grants: x.grants})
	if err != nil {
		output.Close()
		return nil, nil, x.explain(err, folder)
	}
	return tree, output, nil
}

var errTooMuchOutput = fail(&outcome.Failure{Kind: outcome.Limit, Permanent: true,
	Message: "standard output is over the limit of " + resources.FormatSize(argv.MaxOutput), Advice: "let the command write a file, and get that with --out-dir"})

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

// checkExit returns the error of the task for an end that is no success.
func (x *execution) checkExit(exit sandbox.Exit) error {
	switch {
	case errors.Is(exit.Exceeded, sandbox.ErrMemory) && x.attempt.Grant.Memory > 0:
		return fail(outcome.OutOfMemory(x.attempt.Grant.Memory))
	case errors.Is(exit.Exceeded, sandbox.ErrMemory):
		return fail(&outcome.Failure{Kind: outcome.Memory, Message: "out of memory", Advice: "state what the command needs with --memory"})
	case exit.Exceeded != nil:
		return fail(&outcome.Failure{Kind: outcome.Limit, Message: exit.Exceeded.Error()})
	case exit.Signal != 0:
		return fail(&outcome.Failure{Kind: outcome.Crash, Message: exit.String()})
	case exit.Code != 0:
		return fail(&outcome.Failure{Kind: outcome.Exit, Message: exit.String()})
	}
	return nil
}

// explain turns the error of a program that cannot start into one with advice, and returns other
// errors as they are. The worker is unfit for the task, because another one may have the program.
func (x *execution) explain(err error, folder *workdir.Folder) error {
	e, ok := errors.AsType[*sandbox.StartError](err)
	if !ok || runner.IsShortage(e.Err) {
		return err
	}
	name := x.attempt.Work.Argv[0]
	path := name
	if !filepath.IsAbs(name) {
		path = filepath.Join(cmp.Or(x.here.GetFolder().GetPath(), folder.Path()), name)
	}
	_, missing := os.Stat(path) // missing is nil if the file exists
	var advice string
	switch e.Err {
	case syscall.ENOEXEC:
		advice = "it is neither built for this machine nor a script that begins with #!"
	case syscall.ENOENT:
		switch {
		case missing == nil && strings.Contains(name, "/"):
			advice = "its interpreter or loader is missing; check the #! line of a script, also for a Windows line end"
		case strings.ContainsAny(name, " |;<>"):
			advice = "there is no such program: write each argument as a word of its own, or use --shell or --bash"
		case x.here != nil:
			advice = "there is no such program: check its name and your PATH, install it there, or choose workers with --label"
		case len(x.attempt.Assign.Feeds) > 0 && strings.HasPrefix(name, "./"):
			advice = "there is no such program: check its name, because the client has not had it, and no earlier job has created it"
		default:
			advice = "there is no such program: check its name, install it there, choose workers with --label, or send it with a relative path such as ./" + filepath.Base(name)
		}
	default:
		advice = e.Err.Error()
	}
	f := &outcome.Failure{Kind: outcome.Exit, Message: fmt.Sprintf("cannot start %.200q", name), Advice: advice}
	if e.Err == syscall.E2BIG || e.Err == syscall.ENAMETOOLONG { // the command line is to blame
		return fail(f)
	}
	return runner.Unfit(f)
}

// failureOf returns the failure for an error, or nil if the task is not to blame.
func (x *execution) failureOf(err error) *outcome.Failure {
	f := runner.Blame(err)
	if _, lacksProduct := errors.AsType[mapjob.InputError](err); f != nil && f.Kind != outcome.Cancelled && !lacksProduct {
		f.Message += " on worker " + x.cfg.Worker
		f.Message, f.Advice = f.Text()+x.lastErrors.Text(), ""
	}
	return f
}

// value returns the result of a command that has succeeded. It waits until the worker has memory
// for a large one.
func (x *execution) value() ([]byte, error) {
	if n := x.result.size(); n >= outcome.LargeResponse {
		x.attempt.Reserved = x.Budget.Reserve(2*n, func() bool { return x.ctx.Err() != nil })
		if x.attempt.Reserved == 0 {
			return nil, context.Cause(x.ctx)
		}
	}
	out, err := x.result.bytes()
	encodedBytes := base64.StdEncoding.EncodedLen(len(out))
	if err := cmp.Or(err, headroom.Check(int64(encodedBytes))); err != nil {
		return nil, err
	}
	return argv.EncodeOutput(out), nil
}

// report returns the report for a result. The argument left is the state of the files that the
// command names, and can be nil.
func (x *execution) report(value []byte, left *api.LeftFiles) attempts.Report {
	a := &x.attempt
	r := a.NewReport()
	r.Outcome.Value, r.Outcome.Left = value, left
	if a.JobSpec.GetFoldCall() != "" && a.JobSpec.GetKind() == a.Assign.Kind {
		r.Outcome.ResultType = argv.OutputType
	}
	return a.Seal(r, nil)
}
