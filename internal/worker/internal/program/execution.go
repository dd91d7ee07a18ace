package program

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"strings"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/memory"
	"farm/internal/program/protocol"
	"farm/internal/sandbox"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
	"farm/internal/worker/internal/workdir"
)

// execution is one attempt. Start takes a process from the pool if one fits, and calls run in a
// goroutine. There, callAll gives the inputs to that process or to new ones, one exchange at a
// time. Finally run reports the outcome, and returns the process to the pool.
//
// That goroutine owns all fields that the agent's lock does not guard.
type execution struct {
	*Executor
	attempt runner.Attempt
	ctx     context.Context // ends with an interruption
	cancel  context.CancelFunc

	attached *api.Attachments // of the task and its job
	key      processKey
	grants   sandbox.Grants
	timeout  time.Duration
	memory   int64
	request  protocol.Request // with the inputs that have no result yet
	yieldAt  time.Time        // after it, a slow batch leaves its further inputs to other tasks

	method       *methodCall // nil unless the task has a namespace
	stage        *stageCalls // nil unless the inputs are products of earlier jobs
	wasDisplaced bool        // its namespace has lost its process, so the call gets crowdedWarning

	results     outcome.Results
	resultBytes int
	subtasks    subtasks

	// The agent's lock guards these fields. The goroutine of the execution can read process without
	// it.
	process      *process // nil unless the attempt has one that has started
	interruption subprocess.Interruption
	slot         slotUse // its share of the slots of a deployment
}

// Start implements agent.Execution.
func (x *execution) Start(a *attempts.Attempt) {
	x.Begin(&x.attempt, a, x)
	x.attempt.Usage = &api.Usage{}
	x.ctx, x.cancel = context.WithCancel(context.Background())
	x.readAssignment(a)
	if a.Namespace != nil {
		x.beginMethod(a.Namespace)
	}
	switch {
	case a.StatefulProcess() != nil:
		x.attach(x.takeStatefulProcess())
	case x.key.deployment != "":
		x.attach(x.takeDeployed())
	case !x.runsMain(): // the function main always gets a new process
		x.attach(x.takeIdle(x.key))
		x.wasDisplaced = x.process == nil && x.contexts.shouldWarn(x.key.namespace)
	}
	if x.method != nil {
		x.planKeeping()
	}
	x.takeSlot()
	x.freeBookedMemory()
	x.Go(x.run)
}

// readAssignment sets the attachments, the request, the key of the process and the limits.
func (x *execution) readAssignment(a *attempts.Attempt) {
	assign, work, grant := a.Assign, a.Work, x.attempt.Grant
	attached := assign.GetAttached()
	x.attached = &api.Attachments{Program: attached.GetProgram(), Shared: x.attempt.SharedFiles(), Input: attached.GetInput()}
	if len(x.attached.Program) == 0 {
		x.attached.Program = a.JobSpec.GetAttached().GetProgram()
	}
	x.request = protocol.Request{
		Task: a.Task, Job: assign.Job, Attempt: x.attempt.NumberForCode(),
		Call: cmp.Or(work.Call, a.JobSpec.GetCall()), Args: work.Args, Inputs: work.Inputs,
		CPUs: int(grant.CPUs), Memory: grant.Memory, Units: grant.Units,
		ForFold: a.JobSpec.GetFoldCall() != "", Strict: a.JobSpec.GetStrict(),
	}
	if at := taskopts.ScheduledFor(a.Task, assign.RunAt); !at.IsZero() {
		x.request.ScheduledFor = at.UnixNano()
	}
	x.key = processKey{cpus: int(grant.CPUs), memory: grant.Memory, taskFacts: factsOf(&x.request), spec: a.JobSpec}
	x.key.codeKey = codeKey{
		token:      assign.By,
		executable: string(x.executable().GetHashes()),
		shared:     string(x.attached.Shared.GetHashes()) + commonJobs(assign),
		grants:     strings.Join(assign.Grants, "\n"),
	}
	x.timeout = x.attempt.Timeout(x.cfg.Limits.Timeout)
	x.memory = x.memoryOf(x.key)
}

// runsMain reports whether the task runs the program's function main, instead of a call.
func (x *execution) runsMain() bool { return x.request.Call == "" }

// memoryOf returns the memory of each task in a process.
func (e *Executor) memoryOf(key processKey) int64 {
	return cmp.Or(key.memory, e.cfg.Limits.MemoryBytes)
}

// attach makes p the process of the attempt, unless it is nil. The caller must hold the lock.
func (x *execution) attach(p *process) {
	if p != nil {
		x.process = p
		p.isIdle = false
		x.claimBudgetEntry(p)
		x.attempt.Watch(p, p.output, p.cpu)
	}
}

// detach takes the process from the attempt, and returns it or nil. The caller must hold the lock.
func (x *execution) detach() *process {
	p := x.process
	if p != nil {
		x.process = nil
		p.budgetEntry.Release(p.meter.IdlePrivate())
		x.attempt.Unwatch(p.cpu)
	}
	return p
}

// executable returns the program for this machine, or nil.
func (x *execution) executable() *api.Manifest {
	for _, e := range x.attached.Program {
		if e.Arch == runtime.GOARCH {
			return e.Content
		}
	}
	return nil
}

// Cancel implements agent.Execution. Compiled code cannot be stopped, so its process ends.
func (x *execution) Cancel() { x.interrupt(subprocess.Stopped) }

// Discard implements agent.Execution.
func (x *execution) Discard() {
	if x.attempt.IsRead() {
		x.discardRead()
		return
	}
	x.interrupt(subprocess.Discarded)
}

func (x *execution) interrupt(reason subprocess.Interruption) {
	x.interruption = max(x.interruption, reason)
	x.cancel()
	if x.process != nil {
		x.process.link.Interrupt(reason)
	}
}

// run runs the attempt and reports its end.
func (x *execution) run() {
	memory.GrowStack()
	defer x.cancel()
	var report attempts.Report
	var err error
	if x.method != nil && x.method.encodes {
		if err = x.encodeWorkingCopy(); err == nil {
			return // encodeWorkingCopy has ended the attempt
		}
	} else {
		report, err = x.callAndReport()
	}
	if err != nil {
		x.dropProcess()
		report = x.attempt.ReportError(x.ctx, err, x.failureOf(err))
	}
	if p := x.process; p != nil && (x.hasUncommittedChanges(report) || !p.prepareForPool()) {
		x.dropProcess()
	}
	x.Agent.Lock()
	defer x.Agent.Unlock()
	p := x.detach()
	applied := x.attempt.State == attempts.Running // otherwise the agent discards the report
	x.leaveSlot()
	x.attempt.End(report)
	if p != nil {
		x.keepProcess(p, applied)
	}
	x.Agent.Dispatch()
}

// callAndReport runs the task, and returns its report or an error of the worker's own steps.
func (x *execution) callAndReport() (attempts.Report, error) {
	failure, err := x.callAll()
	if err = x.checkLoss(failure, err); err != nil {
		return attempts.Report{}, err
	}
	return x.buildReport(failure)
}

// keepProcess puts the process of an ended attempt into the pool, or ends the process if it cannot
// serve a later task. applied reports whether the namespace has taken the report. The caller must
// hold the lock.
func (x *execution) keepProcess(p *process, applied bool) {
	if !x.joinWorkingCopy(p, applied) {
		x.endProcess(p)
		return
	}
	if x.attempt.IsRead() {
		x.recordRead(p.receiver)
		x.decideSharing(p)
	} else if x.method != nil {
		p.receiver.recordCall(x.method, x.attempt.Namespace, applied)
		p.isStateful = x.method.kept
		x.decideSharing(p)
	}
	p.inDeploymentSlot = x.attempt.Pooled
	p.link.Reset()
	x.putIdle(p)
	if p.receiver != nil && x.method.removes { // the only namespace of the process is gone
		x.dropIdle(func(idle *process) bool { return idle == p })
	}
}

// failureOf returns the failure for an error of the worker's own steps, or nil if the task is not
// to blame.
func (x *execution) failureOf(err error) *outcome.Failure {
	if x.ctx.Err() != nil {
		return outcome.Stopped()
	}
	return runner.Blame(err)
}

// callAll runs the task in as many processes as its inputs need. It returns the reason why the task
// as a whole has failed, or an error of the worker's own steps. The last process stays in
// x.process, also if it is dead.
func (x *execution) callAll() (failure *outcome.Failure, err error) {
	if err := x.admit(); err != nil {
		return nil, err
	}
	if x.request.After, err = x.dependencies(); err != nil {
		return nil, err
	}
	if err := x.fetchArguments(); err != nil {
		return nil, err
	}
	if err := x.readProducts(); err != nil {
		return nil, err
	}
	allInputs := x.request.Inputs
	for {
		if x.stage != nil && !x.requestNextProducts() {
			return nil, nil
		}
		if err := x.prepareProcess(); err != nil {
			return nil, err
		}
		failure, err = x.callProcess()
		switch {
		case errors.Is(err, errRetryInNewProcess): // forget all results, and begin again
			x.results = outcome.Results{}
			x.resultBytes = 0
			x.subtasks = subtasks{}
			x.attempt.Lost = workdir.Created{}
			// The process may have answered before the worker saw that it had exceeded its memory.
			x.request.Inputs, x.request.Skipped = allInputs, 0
			x.stage.requireNewProcesses()
		case failure != nil || err != nil || !x.hasFurtherInputs() || x.yields():
			return failure, err
		// The next request of a stage can use the same process. In all other cases that get here,
		// the remaining inputs need a new process.
		case x.stage.keepsProcess() && x.process.death == nil:
			continue
		}
		x.dropProcess()
	}
}

// admit returns an error if this worker cannot run the task. It also selects the granted folders.
func (x *execution) admit() (err error) {
	if x.executable() == nil {
		return runner.Unfit(&outcome.Failure{Kind: outcome.Invalid, Message: "the program is not built for linux/" + runtime.GOARCH + ": build it for the architectures of the workers", Permanent: true})
	}
	if err := x.cfg.Plain.Admit(x.attempt.Assign); err != nil {
		return err
	}
	if x.grants, err = x.cfg.Grants.Select(x.attempt.Assign.Grants); err != nil {
		return runner.Lasting(err)
	}
	return x.CheckGranted(x.attempt.Assign, x.grants, x.cfg.Plain)
}

// callProcess makes one exchange with the prepared process. The outcome does not count if a signal,
// the remains of earlier calls, or a cleaner of the disk can have caused it.
func (x *execution) callProcess() (failure *outcome.Failure, err error) {
	began := time.Now()
	x.attempt.Ran = true
	x.attempt.Witness = x.process.witness
	remainsBefore := x.process.remains()
	if failure, err = x.useProcess(); err == nil {
		err = x.checkSignals(failure, time.Since(began))
	}
	if x.mayBlameRemains(remainsBefore, failure, err) {
		failure, err = nil, errRetryInNewProcess
	}
	if failure != nil || err != nil || !x.process.folderUnchanged {
		err = x.attempt.CheckFolder(x.process.folder, err)
	}
	if failure == nil && err == nil {
		failure = x.countFiles()
	}
	return failure, err
}

// checkSignals returns an error if a signal from outside can have caused the outcome of an
// exchange, as runner.Attempt.CheckSignals does. failure can be nil. A signal to stop cannot
// disturb a program that ignores it, as all programs do unless they install a handler.
func (x *execution) checkSignals(failure *outcome.Failure, ran time.Duration) error {
	p := x.process
	if p.killedFromOutside && x.attempt.InStoreInterval() { // checkLoss handles it, whoever has sent it
		return nil
	}
	if p.killedFromOutside {
		return x.attempt.CheckSignals(x.ctx, p.witness, runner.KilledByAnother, ran)
	}
	caught := p.child.CaughtEarlier() // the stop signals for which the program has had a handler
	if !p.ignoresStops {
		caught = p.child.Caught()
	}
	// witnessed is the signal that has reached the witness, an idle process that only a signal to
	// all processes reaches.
	switch witnessed := p.witness.Signal(); {
	case caught == 0, x.ctx.Err() != nil:
		return nil //nolint:nilerr // a stop keeps its outcome
	case witnessed != 0 && !caught.Has(witnessed):
		// The witness has died of a signal that the program ignores, and can show no further one.
		// But SIGTERM and SIGINT also stop the worker, so that stop decides.
		return x.attempt.CheckSignals(x.ctx, runner.NoWitness{}, runner.KilledByAnother, ran)
	case failure == nil && len(x.results.Failed) == 0:
		return x.attempt.CheckSignals(x.ctx, p.witness, runner.Succeeded, ran)
	case failure != nil && failure.Kind == outcome.Timeout && !p.witness.Signalled():
		return nil
	}
	return x.attempt.CheckSignals(x.ctx, p.witness, runner.Failed, ran)
}

// countFiles counts the files that a successful exchange has left in the private folder and in
// HOME, unless the task keeps them. It returns a failure if a batch would lose files that it must keep.
func (x *execution) countFiles() *outcome.Failure {
	p := x.process
	// A process that delivers direct messages looks at HOME itself, and ends after a call that adds
	// an entry.
	isHomeWatched := x.attempt.OnFastPath && p.knowsDirectMessages && p.requests > 1 && p.death == nil
	// A stage reports whether the call has changed the files that all its inputs receive.
	reportsCommon := x.stage != nil && len(x.stage.CommonFiles) > 0 && !x.attempt.DiscardsFiles()
	if p.folderUnchanged && (reportsCommon || (!isHomeWatched && p.folder.HasFilesInHome(x.ctx))) {
		p.folderUnchanged = false
	}
	if p.folderUnchanged {
		return nil
	}
	return x.countLostFiles()
}

// countLostFiles counts the files of the last call, unless the task keeps them. It ends the watch
// of the folder.
func (x *execution) countLostFiles() *outcome.Failure {
	if !x.attempt.DiscardsFiles() {
		return nil
	}
	return x.attempt.CountLost(x.ctx, x.process.unwatchFolder())
}

// folderContents returns the files and links of the private folder.
func (x *execution) folderContents() workdir.Contents {
	c := workdir.Contents{Shared: x.attached.Shared, Input: x.attached.Input, Links: x.grants.Links(), Attributes: x.attempt.Work.FileAttributes}
	if x.stage != nil {
		c.Inherited, c.Common = x.stage.inherited, x.stage.CommonFiles
	}
	return c
}

// prepareProcess gives the attempt a process with a prepared folder. It keeps the process from the
// pool if that is still suitable, and otherwise starts a new one.
func (x *execution) prepareProcess() error {
	expectsFiles := x.attempt.Work.KeepFiles && !x.attempt.IsDirectMessage() // few direct messages create any
	inheritsFiles := x.stage != nil && len(x.stage.inherited) > 0
	forOneCall := x.attached.Input != nil || expectsFiles || inheritsFiles
	x.request.Folder = protocol.FolderPrepared
	if forOneCall {
		x.request.Folder = protocol.FolderForOneCall
	}
	switch p := x.process; {
	case p == nil, !p.usable(), !p.child.HasGrants(), !x.fitsNamespace(p):
		return x.replaceProcess()
	case p.folderUnchanged && !forOneCall:
		x.request.Folder = protocol.FolderUnchanged
		return nil
	case p.folder.Verify() != nil:
		return x.replaceProcess()
	default:
		return x.attempt.PrepareAgain(x.ctx, x.cfg.Dir, p.unwatchFolder(), x.folderContents())
	}
}

// replaceProcess ends the process of the attempt, if it has one, and starts a new process in a
// prepared folder.
func (x *execution) replaceProcess() (err error) {
	x.dropProcess()
	if x.method != nil && x.method.hasStatefulProcess {
		return runner.WorkingCopyLost(runner.StatefulProcessEnded)
	}
	p := &process{key: x.key}
	if x.method != nil {
		x.attempt.Unload(warning.SlowNewProcess)
		p.namespaceOverhead, p.peakOverhead = x.leastOverhead(), x.leastOverhead()
		p.receiver = x.newReceiver()
	}
	defer func() {
		if err != nil {
			p.close()
		}
	}()
	err = x.cfg.Dir.WithSpace(x.ctx, nil, func() (err error) {
		p.executable, err = x.cfg.Dir.Executable(x.ctx, x.executable())
		return err
	})
	if err != nil {
		return err
	}
	if p.folder, err = x.attempt.TakeFolder(x.ctx, x.cfg.Dir, x.folderContents()); err != nil {
		return err
	}
	p.folder.KeepTemp()
	if err = x.startChild(p); err != nil {
		return x.attempt.CheckFolder(p.folder, x.explainStartError(err, p))
	}
	x.Agent.Lock()
	defer x.Agent.Unlock()
	x.attach(p)
	p.link.Interrupt(x.interruption) // an interruption can have arrived during the start
	return nil
}

// dropProcess ends the process of the attempt, if it has one.
func (x *execution) dropProcess() {
	p := x.process
	if p == nil {
		return
	}
	x.Agent.Lock()
	x.detach()
	x.objects.evictAll(p)
	p.budgetEntry.Close()
	x.Agent.Unlock()
	p.close()
}

// useProcess makes one exchange with the process, and adds its output and its usage to the attempt.
// It kills a process that must not be used again.
func (x *execution) useProcess() (*outcome.Failure, error) {
	attempt, p := &x.attempt, x.process
	p.output.Resume(subprocess.OutputOf(x.Agent, attempt.Attempt), attempt.Stdout, attempt.Stderr)
	p.meter.Begin()
	remainsBefore := p.remains()
	p.budgetEntry.Begin(p.link.IsInterrupted)
	failure, mustEnd, err := x.exchange(p)
	if refusal := p.budgetEntry.Refusal(); refusal != nil { // the memory budget has ended the call
		failure, err = nil, refusal
		p.killedFromOutside = false
	}
	if failure != nil || err != nil {
		p.kill()
	}
	x.recordUsage()
	// The sandbox misses a short peak. A peak that the heap cannot explain consists of mapped
	// files.
	if failure == nil && err == nil && p.meter.Exceeded() && p.meter.AllocatedBytes() > x.memory {
		failure = outcome.OutOfMemory(x.memory)
	}
	hasTooMuchMapped := p.death == nil && !p.meter.Suits(x.key.memory, 0)
	p.hasGrown = hasTooMuchMapped || p.meter.Resident()-p.meter.Fresh.Resident > x.cfg.Limits.RecycleBytes
	if mustEnd || failure != nil || !x.mayReuse(p) {
		p.kill()
	}
	if remainsBefore.goroutines {
		p.output.Annotate(foreignOutput)
	}
	for _, notice := range x.methodNotices() {
		p.output.Append(notice)
	}
	if x.wasDisplaced {
		p.output.Append(x.crowdedWarning())
	}
	attempt.Stdout, attempt.Stderr = p.output.End(false)
	// The reason for log.Fatal in a function is in standard error, which a job does not show. So
	// the failure quotes the end of standard error, unless that end was cut off.
	callHasExited := failure != nil && failure.Kind == outcome.Exit && !x.runsMain()
	if callHasExited && attempt.Stderr.Total == int64(len(attempt.Stderr.Kept)) {
		var tail subprocess.Tail
		tail.Add(attempt.Stderr.Kept)
		failure.Message += tail.Text()
	}
	return failure, err
}

// recordUsage adds the processor time and the peak memory of the last exchange to the attempt.
func (x *execution) recordUsage() {
	p, total := x.process, x.attempt.Usage
	used := p.meter.Measure(p.death, p.cpu, 0, x.sizeLimit(p.peakOverhead))
	p.cpu += time.Duration(used.Cpu)
	x.recordCost(time.Duration(used.Cpu))
	total.Cpu += used.Cpu
	total.PeakMemory = max(total.PeakMemory, used.PeakMemory)
}
