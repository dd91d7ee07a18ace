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
	"farm/internal/command/named"
	"farm/internal/sandbox"
	"farm/internal/sandbox/confine"
	"farm/internal/work/mapjob"
	"farm/internal/work/resources"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
	"farm/internal/worker/internal/workdir"
)

// This file runs one attempt of a command, in a goroutine of its own:
//
//	run              ends the attempt with a report
//	  runInFolder    prepares the folders and standard input
//	    execute      starts the processes, waits for them, and judges their end
//	    collect      turns standard output and the created files into the report
//
// An error of these functions is either a failure of the task (see fail), or a fault of the worker,
// after which the task goes back to the farm without using a retry.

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
	attempt         runner.Attempt
	grants          sandbox.Grants // those that the task has asked for
	here            *api.Here      // nil unless the command runs in the folder of its client
	home            string         // the private HOME; empty with --here
	siteCopies      inputFolders   // its copies of the folders that Slurm's site has made for the job
	markerFile      *os.File       // marker file in the client's folder, which holds the input's lock until the start
	commandLineLock *os.File       // lock that keeps other jobs from running the same command line there
	stdin           *workdir.Stdin // nil unless the task belongs to a pipeline
	// The packages in the worker's home folder, from userPythons and userRLibraries.
	pythons, rLibraryEnv []string
	// ctx ends when the command must stop. Its cause is a runner.TaskError, runner.ErrSignalled or
	// an error of the folder.
	ctx  context.Context
	stop context.CancelCauseFunc
	// cancelCtx ends only with Cancel, and not with a failure such as a timeout.
	cancelCtx context.Context
	cancel    context.CancelCauseFunc

	// The lock of the subprocess.Output guards these fields while the command runs.
	stdout     spool
	stderrTail subprocess.Tail

	// The agent's lock guards these fields.
	tree      *sandbox.Tree // the processes of the command; nil unless it runs
	discarded bool
	// These change only while the command runs.
	warned  bool            // its steps may have got the warning of Slurm
	binding sandbox.Binding // the CPUs to which it was bound at the last check
	crowded bool            // it has bound itself to the same CPUs as another command
}

// fail returns the error that makes the attempt fail. Any other error is a fault of the worker, so
// the task would go back to the farm.
func fail(f *outcome.Failure) error { return runner.TaskError{Failure: f} }

// failAsInvalid is like fail for a task that no retry can help.
func failAsInvalid(err error) error {
	const permanent = true
	return fail(outcome.FailureOf(outcome.Invalid, err, permanent))
}

// watchedTree is a runner.Process.
type watchedTree struct{ *sandbox.Tree }

func (t watchedTree) Sample() (cpu time.Duration, memory int64) {
	used := t.Usage()
	return used.CPU, used.Memory
}

// Start implements agent.Execution.
func (ex *execution) Start(a *attempts.Attempt) {
	ex.Begin(&ex.attempt, a, ex)
	ex.cancelCtx, ex.cancel = context.WithCancelCause(context.Background())
	ex.ctx, ex.stop = context.WithCancelCause(ex.cancelCtx)
	ex.Go(ex.run)
}

// Cancel implements agent.Execution.
func (ex *execution) Cancel() { ex.cancel(fail(outcome.Stopped())) }

// Discard implements agent.Execution.
func (ex *execution) Discard() {
	ex.Cancel()
	ex.discarded = true
	if ex.tree != nil {
		time.AfterFunc(discardGrace, ex.tree.Kill)
	}
}

// run runs the attempt and reports its end.
func (ex *execution) run() {
	memory.GrowStack()
	defer ex.cancel(nil)
	report, err := ex.runInFolder()
	if err != nil {
		report = ex.attempt.ReportError(ex.ctx, err, ex.failureOf(err))
	}
	ex.Agent.Lock()
	defer ex.Agent.Unlock()
	ex.attempt.End(report)
	ex.Agent.Dispatch()
}

// runInFolder runs the command in its folder. It returns the report of a success, or of a failure
// whose files the task wants to keep. After any other end it returns an error.
func (ex *execution) runInFolder() (none attempts.Report, err error) {
	attempt := &ex.attempt
	if err := cmp.Or(argv.Check(attempt.Work.Argv), argv.CheckEnv(attempt.Work.Env)); err != nil {
		return none, failAsInvalid(err)
	}
	if err := ex.cfg.Plain.Admit(attempt.Assign); err != nil {
		return none, err
	}
	if ex.grants, err = ex.cfg.Grants.Select(attempt.Assign.Grants); err != nil {
		return none, runner.Lasting(err) // this worker lacks a grant, also for further attempts
	}
	if err := ex.inspectHome(); err != nil {
		return none, err
	}
	if err := ex.openClientFolder(); err != nil {
		return none, err
	}
	defer ex.releaseLocks()
	contents := workdir.Contents{Shared: attempt.SharedFiles(), Input: attempt.Assign.GetAttached().GetInput(), Links: ex.grants.Links(),
		Folders: attempt.Work.Folders, Attributes: attempt.Work.FileAttributes}
	if len(attempt.Assign.Feeds) > 0 { // a task in a pipeline
		ex.stdin = ex.cfg.Dir.NewStdin()
		defer ex.stdin.Close()
		if err := ex.cfg.Dir.WithSpace(ex.ctx, nil, func() error { return ex.readProducts(&contents) }); err != nil {
			return none, cmp.Or(context.Cause(ex.ctx), err)
		}
	}
	folder, err := attempt.TakeFolder(ex.ctx, ex.cfg.Dir, contents)
	if err != nil {
		return none, cmp.Or(context.Cause(ex.ctx), err)
	}
	defer folder.Release()
	home, err := attempt.MakeHome(ex.ctx, ex.cfg.Dir, folder) // this also creates TMPDIR
	if err != nil {
		return none, err
	}
	if ex.here == nil {
		ex.home = home
		showPackages := func() error { return showUserPackages(os.Getenv("HOME"), home, ex.pythons) }
		if err := ex.cfg.Dir.WithSpace(ex.ctx, folder, showPackages); err != nil {
			return none, attempt.CheckFolder(folder, err)
		}
	}
	ex.stdout.dir = folder.Temp()
	defer ex.stdout.close()
	namedFiles, err := ex.watchNamedFiles(func(path string) bool { return ex.cfg.Commands.Hides(path) != "" })
	if err != nil {
		return none, err
	}
	defer namedFiles.Close()
	err = ex.execute(folder)
	if err := attempt.CheckFolder(folder, err); err != nil {
		failure := ex.failureOf(err)
		if failure == nil || runner.IsFault(err) || !attempt.Work.KeepFailedFiles {
			return none, err
		}
		report := attempt.Seal(attempt.NewReport(), failure)
		attempt.CollectFailed(ex.cancelCtx, ex.cfg.Dir, folder, &report)
		return report, nil
	}
	return ex.collect(folder, namedFiles)
}

// collect returns the report of a command that has succeeded, with its result and its files.
func (ex *execution) collect(folder *workdir.Folder, namedFiles *named.Run) (none attempts.Report, err error) {
	attempt := &ex.attempt
	leftFiles, err := ex.leftFiles(namedFiles)
	if err != nil {
		return none, err
	}
	value, err := ex.encodeResult()
	if err != nil {
		return none, err
	}
	// The report counts the created files that the user will not get.
	if attempt.DiscardsFiles() {
		folder.Count(ex.cancelCtx, &attempt.Lost)
	}
	// If the command has also created files, it may have replaced the removed one, as gzip does.
	if name := folder.Removed(); name != "" && !folder.HasCreated(ex.ctx) {
		attempt.Notice = fmt.Sprintf("warning: the command has removed only its private copy of %.200q, and your file remains; --here runs it on your own files", name)
	}
	report := ex.successReport(value, leftFiles)
	if attempt.KeepsFiles(report) {
		if err := attempt.Collect(ex.ctx, ex.cfg.Dir, folder, &report); err != nil {
			return none, cmp.Or(context.Cause(ex.ctx), err)
		}
	}
	return report, nil
}

// execute runs the command until all its processes have ended. It returns nil if the command has
// succeeded.
func (ex *execution) execute(folder *workdir.Folder) error {
	if err := context.Cause(ex.ctx); err != nil {
		return err
	}
	// The witness is an idle process. Its death shows that a signal has gone to all processes of
	// the worker, as at the end of a Slurm job. The command is then not to blame for its end.
	witness, err := ex.Witness()
	if err != nil {
		return err
	}
	ex.attempt.Witness = witness
	err = ex.copySiteFolders()
	defer ex.siteCopies.release()
	if err != nil {
		return err
	}
	killsBefore := confine.RecentMemoryKills()
	tree, output, err := ex.start(folder)
	if err != nil {
		return err
	}
	began := time.Now()
	defer output.Close()
	ex.Agent.Lock()
	ex.tree = tree
	ex.running[ex] = true
	// The 0 is the CPU time of earlier attempts, which a new process does not have.
	ex.attempt.Watch(watchedTree{tree}, output, 0)
	if ex.discarded { // Discard came before the tree existed, so repeat it
		ex.Discard()
	}
	ex.Agent.Unlock()
	cancelStop := context.AfterFunc(ex.ctx, tree.Stop)
	defer cancelStop()
	// The watch ends a command whose folder grows too large.
	stopWatch := folder.Watch(tree.HiddenBytes, func(err error) {
		ex.stop(err)
		tree.Kill() // it would go on filling the disk
	})

	exit, err := ex.wait(tree, witness)

	stopWatch()
	// Any other error means that the command has not started.
	ex.attempt.Ran = err == nil || errors.Is(err, sandbox.ErrSupervisor)
	ex.Agent.Lock()
	ex.tree = nil
	delete(ex.running, ex)
	ex.attempt.Unwatch(exit.CPU)
	ex.Agent.Unlock()
	if exit.CutShort {
		output.Append("farm: the command has left processes in the background, and farm has ended them")
	}
	note, memoryErr := explainByMemory(exit, killsSince(killsBefore, exit))
	if note != "" {
		output.Append(note)
	}
	sandboxErr := ex.addDiagnostics(tree, output, folder, exit)
	ex.attempt.Stdout, ex.attempt.Stderr = output.End(false) // false: there is no Go stack trace to remove
	ex.attempt.Usage = &api.Usage{Cpu: int64(exit.CPU), PeakMemory: exit.Peak}
	if err = cmp.Or(context.Cause(ex.ctx), err); err != nil {
		return ex.explainStartError(err, folder)
	}
	// Find out whether a signal to all processes has ended the command, which can take a wait. An
	// exceeded limit already explains the end, unless the witness has got such a signal too.
	if exit.Exceeded == nil || witness.Signalled() {
		err = ex.attempt.CheckSignals(ex.ctx, witness, endingOf(exit), time.Since(began))
	}
	// The first error counts, so the faults of the worker precede the failures of the task.
	return cmp.Or(err, ex.checkWarning(exit), sandboxErr, memoryErr, ex.checkExit(exit), ex.checkBackground(exit))
}

// addDiagnostics adds a line to standard error for each way in which its folders or the sandbox
// have affected a command. It returns a fault of the worker if a new mount has outdated the
// sandbox, which would not hinder another attempt.
func (ex *execution) addDiagnostics(tree *sandbox.Tree, output *subprocess.Output, folder *workdir.Folder, exit sandbox.Exit) error {
	var messages string
	output.AfterObserved(func() { messages = ex.stderrTail.Text() })
	unexplained := messages
	folders := ex.runFolders(folder)
	if exit.Code == 0 { // a script goes on after a failed line, and a tool can skip its work
		ex.attempt.Notice = cmp.Or(ex.attempt.Notice, folders.unusedFolderNotice())
		folders.created = nil // so that no hint blames the folders from --out-dir
	}
	ex.warnOfHiddenGPUs()
	ex.warnOfSharing(output, folder)
	ex.warnOfCrowding()
	if hint := folders.hint(messages); hint != "" {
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
func (ex *execution) checkBackground(exit sandbox.Exit) error {
	if !exit.Unfinished {
		return nil
	}
	f := &outcome.Failure{Kind: outcome.Exit, Permanent: true, Message: "the command has left unfinished processes in the background",
		Advice: `end its script with "wait" if their work matters, and otherwise stop them, as with "kill $!"`}
	// If the stored task does not say what unfinished processes mean, it only gets a warning.
	if ex.attempt.Leftovers() == api.Leftovers_LEFTOVERS_UNSTATED {
		ex.attempt.Notice = "warning: " + f.Text()
		return nil
	}
	return fail(f)
}

// wait waits for the end of a command. It stops the command after its timeout, or when it can have
// no result any more.
func (ex *execution) wait(tree *sandbox.Tree, witness *sandbox.Witness) (sandbox.Exit, error) {
	var timedOut <-chan time.Time
	timeout := ex.attempt.Timeout(0) // 0: no timeout
	if timeout > 0 {
		timedOut = time.After(timeout)
	}
	// After a signal to all processes, the command has some time to end by itself.
	var signalGraceOver <-chan time.Time
	signalled := witness.Done()
	for {
		select {
		case <-tree.Done():
			return tree.Wait()
		case <-signalled:
			signalled = nil // the closed channel must not be chosen again
			signalGraceOver = time.After(ex.graceAfterSignal(witness.Signal()))
		case <-signalGraceOver:
			if !ex.IsStopping() { // otherwise the command has the rest of the drain to clean up
				ex.stop(runner.ErrSignalled)
			}
		case <-timedOut:
			switch {
			case witness.Signalled():
				ex.stop(runner.ErrSignalled)
			case tree.Lingers(): // the command itself has ended in time
				tree.Stop()
			default:
				ex.stop(fail(outcome.TimedOut(timeout)))
			}
		}
	}
}

// endingOf classifies the end of a command.
func endingOf(exit sandbox.Exit) runner.Ending {
	switch {
	case exit.Code == 0:
		return runner.Succeeded
	// A shell reports the signal of its child as signalExitBase plus the number of that signal.
	case sandbox.EndingSignals.Has(exit.Signal), sandbox.EndingSignals.Has(syscall.Signal(exit.Code - signalExitBase)):
		return runner.Killed
	}
	return runner.Failed
}

// start starts the command, and collects its output.
func (ex *execution) start(folder *workdir.Folder) (*sandbox.Tree, *subprocess.Output, error) {
	env := ex.environment(folder)
	if err := ex.checkExported(env); err != nil {
		return nil, nil, err
	}
	stdin, err := ex.stdin.MoveTo(folder)
	if err != nil {
		return nil, nil, err
	}
	var readEnds, writeEnds [2]*os.File // of the pipes for standard output and standard error
	closeAll := func(files [2]*os.File) {
		for _, f := range files {
			_ = f.Close() // a pipe has nothing to flush, and nil is harmless
		}
	}
	for i := 0; i < len(readEnds) && err == nil; i++ {
		readEnds[i], writeEnds[i], err = subprocess.OutputPipe()
	}
	defer closeAll(writeEnds)
	var output *subprocess.Output
	if err == nil {
		output, err = subprocess.NewOutput(readEnds[0], readEnds[1], ex.Stored.OutputBytes)
	}
	if err != nil {
		closeAll(readEnds)
		return nil, nil, err
	}
	output.Observe = ex.collectOutput
	output.Begin(subprocess.OutputOf(ex.Agent, ex.attempt.Attempt))
	start := ex.cfg.Commands.Start
	if ex.here != nil {
		start = ex.startHere
	}
	tree, err := start(sandbox.Command{Argv: ex.attempt.Work.Argv, Env: env, Stdin: stdin,
		Folders: []string{folder.Path(), folder.Temp()}, Stdout: writeEnds[0], Stderr: writeEnds[1], Memory: ex.attempt.Grant.Memory, Grace: Grace,
		Linger: sandbox.Linger{Idle: LingerIdle, Most: LingerMost, Warning: syscall.Signal(ex.warning.Signal), Warned: ex.warning.Lead},
		Grants: ex.grants})
	if err != nil {
		output.Close()
		return nil, nil, ex.explainStartError(err, folder)
	}
	return tree, output, nil
}

var errTooMuchOutput = fail(&outcome.Failure{Kind: outcome.Limit, Permanent: true,
	Message: "standard output is over the limit of " + resources.FormatSize(argv.MaxOutput), Advice: "let the command write a file, and get that with --out-dir"})

// collectOutput receives all output of the command.
func (ex *execution) collectOutput(stderr bool, data []byte) {
	switch {
	case stderr:
		ex.stderrTail.Add(data)
	case ex.stdout.size()+int64(len(data)) > argv.MaxOutput:
		ex.stop(errTooMuchOutput)
	default:
		ex.stdout.add(data)
	}
}

// checkExit returns the error of the task for an end that is no success.
func (ex *execution) checkExit(exit sandbox.Exit) error {
	switch {
	case errors.Is(exit.Exceeded, sandbox.ErrMemory) && ex.attempt.Grant.Memory > 0:
		return fail(outcome.OutOfMemory(ex.attempt.Grant.Memory))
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

// explainStartError turns the error of a program that cannot start into one with advice, and
// returns other errors as they are. The worker is unfit for the task, because another one may have
// the program.
func (ex *execution) explainStartError(err error, folder *workdir.Folder) error {
	startErr, ok := errors.AsType[*sandbox.StartError](err)
	if !ok || runner.IsShortage(startErr.Err) {
		return err
	}
	name := ex.attempt.Work.Argv[0]
	path := name
	if !filepath.IsAbs(name) {
		path = filepath.Join(cmp.Or(ex.here.GetFolder().GetPath(), folder.Path()), name)
	}
	_, statErr := os.Stat(path)
	fileExists := statErr == nil
	var advice string
	switch startErr.Err {
	case syscall.ENOEXEC:
		advice = "it is neither built for this machine nor a script that begins with #!"
	case syscall.ENOENT:
		switch {
		case fileExists && strings.Contains(name, "/"):
			advice = "its interpreter or loader is missing; check the #! line of a script, also for a Windows line end"
		case strings.ContainsAny(name, " |;<>"):
			advice = "there is no such program: write each argument as a word of its own, or use --shell or --bash"
		case ex.here != nil:
			advice = "there is no such program: check its name and your PATH, install it there, or choose workers with --label"
		case len(ex.attempt.Assign.Feeds) > 0 && strings.HasPrefix(name, "./"):
			advice = "there is no such program: check its name, because the client has not had it, and no earlier job has created it"
		default:
			advice = "there is no such program: check its name, install it there, choose workers with --label, or send it with a relative path such as ./" + filepath.Base(name)
		}
	default:
		advice = startErr.Err.Error()
	}
	f := &outcome.Failure{Kind: outcome.Exit, Message: fmt.Sprintf("cannot start %.200q", name), Advice: advice}
	if startErr.Err == syscall.E2BIG || startErr.Err == syscall.ENAMETOOLONG { // the command line is to blame
		return fail(f)
	}
	return runner.Unfit(f)
}

// failureOf returns the failure for an error, or nil if the task is not to blame.
func (ex *execution) failureOf(err error) *outcome.Failure {
	f := runner.Blame(err)
	_, lacksProduct := errors.AsType[mapjob.InputError](err) // an earlier job is to blame
	if f != nil && f.Kind != outcome.Cancelled && !lacksProduct {
		f.Message += " on worker " + ex.cfg.Worker
		// The advice moves into the message, so that it precedes the end of standard error.
		f.Message = f.Text() + ex.stderrTail.Text()
		f.Advice = ""
	}
	return f
}

// encodeResult returns the result of a command that has succeeded. It waits until the worker has
// memory for a large one.
func (ex *execution) encodeResult() ([]byte, error) {
	if n := ex.stdout.size(); n >= outcome.LargeResponse {
		// The output and its encoding are in memory at the same time.
		ex.attempt.Reserved = ex.Budget.Reserve(2*n, func() bool { return ex.ctx.Err() != nil })
		if ex.attempt.Reserved == 0 {
			return nil, context.Cause(ex.ctx)
		}
	}
	out, err := ex.stdout.bytes()
	encodedBytes := base64.StdEncoding.EncodedLen(len(out))
	if err := cmp.Or(err, headroom.Check(int64(encodedBytes))); err != nil {
		return nil, err
	}
	return argv.EncodeOutput(out), nil
}

// successReport returns the report for a result. leftFiles is the state of the files that the
// command names, and can be nil.
func (ex *execution) successReport(value []byte, leftFiles *api.LeftFiles) attempts.Report {
	a := &ex.attempt
	complete := a.NewReport()
	complete.Outcome.Value, complete.Outcome.Left = value, leftFiles
	// A fold must know that its input is the output of a command.
	if a.JobSpec.GetFoldCall() != "" && a.JobSpec.GetKind() == a.Assign.Kind {
		complete.Outcome.ResultType = argv.OutputType
	}
	return a.Seal(complete, nil)
}
