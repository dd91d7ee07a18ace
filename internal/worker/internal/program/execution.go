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

// execution is one attempt. Its goroutine owns all fields that the agent's lock does not guard.
type execution struct {
	*Executor
	attempt runner.Attempt
	ctx     context.Context // ends with an interruption
	cancel  context.CancelFunc

	attached *api.Attachments // of the task and its job
	identity identity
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
	use          slotUse // its share of the slots of a deployment
}

// Start implements agent.Execution.
func (x *execution) Start(a *attempts.Attempt) {
	x.Begin(&x.attempt, a, x)
	in, work, grant := a.Assign, a.Work, x.attempt.Grant
	own, job := in.GetAttached(), a.JobSpec.GetAttached()
	x.attempt.Usage = &api.Usage{}
	x.ctx, x.cancel = context.WithCancel(context.Background())
	x.attached = &api.Attachments{Program: own.GetProgram(), Shared: x.attempt.SharedFiles(), Input: own.GetInput()}
	if len(x.attached.Program) == 0 {
		x.attached.Program = job.GetProgram()
	}
	x.identity = identity{cpus: int(grant.CPUs), memory: grant.Memory}
	x.identity.code = code{token: in.By, executable: string(x.executable().GetHashes()), shared: string(x.attached.Shared.GetHashes()) + commonJobs(in),
		grants: strings.Join(in.Grants, "\n")}
	x.timeout, x.memory = x.attempt.Timeout(x.cfg.Limits.Timeout), x.memoryOf(x.identity)
	x.request = protocol.Request{Task: a.Task, Job: in.Job, Args: work.Args, CPUs: int(grant.CPUs), Memory: grant.Memory, Units: grant.Units,
		Attempt: x.attempt.NumberForCode(),
		Call:    cmp.Or(work.Call, a.JobSpec.GetCall()), Inputs: work.Inputs, ForFold: a.JobSpec.GetFoldCall() != "", Strict: a.JobSpec.GetStrict()}
	if at := taskopts.ScheduledFor(a.Task, in.RunAt); !at.IsZero() {
		x.request.ScheduledFor = at.UnixNano()
	}
	x.identity.facts, x.identity.spec = factsOf(&x.request), a.JobSpec
	if a.Namespace != nil {
		x.beginMethod(a.Namespace)
	}
	switch {
	case a.StatefulProcess() != nil:
		x.attach(x.takeStatefulProcess())
	case x.identity.deployment != "":
		x.attach(x.takeDeployed())
	case x.request.Call != "": // the function main always gets a new process
		x.attach(x.takeIdle(x.identity))
		x.wasDisplaced = x.process == nil && x.contexts.warns(x.identity.namespace)
	}
	if x.method != nil {
		x.planKeeping()
	}
	x.takeSlot()
	x.freeBookedMemory()
	x.Go(x.run)
}

// memoryOf returns the memory of each task in a process.
func (e *Executor) memoryOf(id identity) int64 { return cmp.Or(id.memory, e.cfg.Limits.MemoryBytes) }

// attach makes p the process of the attempt, unless it is nil. The caller must hold the lock.
func (x *execution) attach(p *process) {
	if p != nil {
		x.process, p.isIdle = p, false
		x.openEntry(p)
		x.attempt.Watch(p, p.output, p.cpu)
	}
}

// detach takes the process from the attempt, and returns it or nil. The caller must hold the lock.
func (x *execution) detach() *process {
	p := x.process
	if p != nil {
		x.process = nil
		p.entry.Release(p.meter.IdlePrivate())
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
	if x.method == nil || !x.method.encodes {
		report, err = x.callAndReport()
	} else if err = x.encodeWorkingCopy(); err == nil { // encodeWorkingCopy has ended the attempt
		return
	}
	if err != nil {
		x.dropProcess()
		report = x.attempt.ReportError(x.ctx, err, x.failureOf(err))
	}
	if p := x.process; p != nil && (x.misleads(report) || !p.prepareForPool()) {
		x.dropProcess()
	}
	x.Agent.Lock()
	defer x.Agent.Unlock()
	p, applied := x.detach(), x.attempt.State == attempts.Running
	x.leaveSlot()
	x.attempt.End(report)
	if p != nil {
		x.keepProcess(p, applied)
	}
	x.Agent.Dispatch()
}

// callAndReport runs the task, and returns its report or an error of the worker's own steps.
func (x *execution) callAndReport() (attempts.Report, error) {
	f, err := x.callAll()
	if err = x.asLoss(f, err); err != nil {
		return attempts.Report{}, err
	}
	return x.report(f)
}

// keepProcess puts the process of an ended attempt into the pool. applied reports whether the
// namespace has taken the report. The caller must hold the lock.
func (x *execution) keepProcess(p *process, applied bool) {
	if !x.joinWorkingCopy(p, applied) {
		x.end(p)
		return
	}
	if x.attempt.IsRead() {
		x.settleRead(p.receiver)
		x.share(p)
	} else if x.method != nil {
		p.receiver.settle(x.method, x.attempt.Namespace, applied)
		p.keeps = x.method.kept
		x.share(p)
	}
	p.inOwnSlot = x.attempt.Pooled
	p.link.Reset()
	x.putIdle(p)
	if p.receiver != nil && x.method.removes {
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
func (x *execution) callAll() (f *outcome.Failure, err error) {
	if x.executable() == nil {
		return nil, runner.Unfit(&outcome.Failure{Kind: outcome.Invalid, Message: "the program is not built for linux/" + runtime.GOARCH + ": build it for the architectures of the workers", Permanent: true})
	}
	if err := x.cfg.Plain.Admit(x.attempt.Assign); err != nil {
		return nil, err
	}
	if x.grants, err = x.cfg.Grants.Select(x.attempt.Assign.Grants); err != nil {
		return nil, runner.Lasting(err)
	}
	if err := x.CheckGranted(x.attempt.Assign, x.grants, x.cfg.Plain); err != nil {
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
		if err := x.prepare(); err != nil {
			return nil, err
		}
		began := time.Now()
		x.attempt.Ran, x.attempt.Witness = true, x.process.witness
		before := x.process.remains()
		if f, err = x.useProcess(); err == nil {
			err = x.checkSignals(f, time.Since(began))
		}
		if x.mayBlame(before, f, err) {
			f, err = nil, errStale
		}
		// A tidy process claims that its folders are unchanged.
		if f != nil || err != nil || !x.process.tidy {
			err = x.attempt.CheckFolder(x.process.folder, err)
		}
		if f == nil && err == nil {
			f = x.countFiles()
		}
		switch {
		case errors.Is(err, errStale): // start again in a new process, which cannot be stale
			x.results, x.resultBytes, x.subtasks = outcome.Results{}, 0, subtasks{}
			x.attempt.Lost = workdir.Created{}
			// The process may have answered before the worker saw that it had exceeded its memory.
			x.request.Inputs, x.request.Skipped = allInputs, 0
			x.stage.distrustProcesses()
		case f != nil || err != nil || !x.hasFurtherInputs() || x.yields():
			return f, err
		case x.stage.keepsProcess() && x.process.death == nil:
			continue
		}
		x.dropProcess()
	}
}

// checkSignals is like runner.Attempt.CheckSignals, after an exchange that has ended with f. A
// signal cannot disturb a program that ignores it, as all do unless they ask for it.
func (x *execution) checkSignals(f *outcome.Failure, ran time.Duration) error {
	p := x.process
	if p.killed && x.attempt.InStoreInterval() { // a loss, whoever has sent the signal
		return nil
	}
	if p.killed {
		return x.attempt.CheckSignals(x.ctx, p.witness, runner.KilledByAnother, ran)
	}
	caught := p.child.CaughtEarlier()
	if !p.ignoresStops {
		caught = p.child.Caught()
	}
	// first is the signal that has reached the witness, an idle process that only a signal to all
	// processes reaches.
	switch first := p.witness.Signal(); {
	case caught == 0, x.ctx.Err() != nil:
		return nil //nolint:nilerr // a stop keeps its outcome
	case first != 0 && !caught.Has(first): // the dead witness shows no further signal, but SIGTERM and SIGINT stop the worker
		return x.attempt.CheckSignals(x.ctx, runner.NoWitness{}, runner.KilledByAnother, ran)
	case f == nil && len(x.results.Failed) == 0:
		return x.attempt.CheckSignals(x.ctx, p.witness, runner.Succeeded, ran)
	case f != nil && f.Kind == outcome.Timeout && !p.witness.Signalled():
		return nil
	}
	return x.attempt.CheckSignals(x.ctx, p.witness, runner.Failed, ran)
}

// countFiles counts the files that a successful exchange has left in the private folder and in
// HOME. It returns a failure if a batch would lose files that it must keep.
func (x *execution) countFiles() (f *outcome.Failure) {
	p := x.process
	if !p.tidy {
		f = x.countLostFiles()
	}
	// A process that delivers direct messages looks at HOME itself, and ends after a call that adds
	// an entry.
	isHomeWatched := x.attempt.OnFastPath && p.knowsDirectMessages && p.requests > 1 && p.death == nil
	if !isHomeWatched {
		p.folder.CountHome(x.ctx, &x.attempt.Lost)
	}
	return f
}

// countLostFiles counts the files of the last call, unless the task keeps them. It ends the watch
// of the folder.
func (x *execution) countLostFiles() *outcome.Failure {
	if !x.attempt.DiscardsFiles() {
		return nil
	}
	return x.attempt.CountLost(x.ctx, x.process.ownFolder())
}

// contents returns the files and links of the private folder.
func (x *execution) contents() workdir.Contents {
	c := workdir.Contents{Shared: x.attached.Shared, Input: x.attached.Input, Links: x.grants.Links(), Attributes: x.attempt.Work.FileAttributes}
	if x.stage != nil {
		c.Inherited, c.Common = x.stage.inherited, x.stage.CommonFiles
	}
	return c
}

// prepare gives the attempt a process with a prepared folder.
func (x *execution) prepare() (err error) {
	expectsFiles := x.attempt.Work.KeepFiles && !x.attempt.IsDirectMessage() // few direct messages create any
	inheritsFiles := x.stage != nil && len(x.stage.inherited) > 0
	forOneCall := x.attached.Input != nil || expectsFiles || inheritsFiles
	x.request.Folder = protocol.FolderPrepared
	if forOneCall {
		x.request.Folder = protocol.FolderForOneCall
	}
	switch p := x.process; {
	case p == nil: // a new process is started below
	case !p.usable(), !p.child.HasGrants(), !x.fitsNamespace(p):
		x.dropProcess()
	case p.tidy && !forOneCall:
		x.request.Folder = protocol.FolderUnchanged
		return nil
	case p.folder.Verify() != nil:
		x.dropProcess()
	default:
		return x.attempt.PrepareAgain(x.ctx, x.cfg.Dir, p.ownFolder(), x.contents())
	}
	if x.method != nil && x.method.hasStatefulProcess {
		return runner.WorkingCopyLost(runner.StatefulProcessEnded)
	}
	p := &process{identity: x.identity}
	if x.method != nil {
		x.attempt.Unload(warning.SlowNewProcess)
		p.namespaceOverhead, p.widestOverhead, p.receiver = x.leastOverhead(), x.leastOverhead(), x.newReceiver()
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
	if p.folder, err = x.attempt.TakeFolder(x.ctx, x.cfg.Dir, x.contents()); err != nil {
		return err
	}
	p.folder.KeepTemp()
	if err = x.start(p); err != nil {
		return x.attempt.CheckFolder(p.folder, x.explain(err, p))
	}
	x.Agent.Lock()
	defer x.Agent.Unlock()
	x.attach(p)
	p.link.Interrupt(x.interruption)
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
	x.objects.evict(p, 0)
	p.entry.Close()
	x.Agent.Unlock()
	p.close()
}

// useProcess makes one exchange with the process, and adds its output and its usage to the attempt.
// It kills a process that must not be used again.
func (x *execution) useProcess() (*outcome.Failure, error) {
	a, p := &x.attempt, x.process
	p.output.Resume(subprocess.OutputOf(x.Agent, a.Attempt), a.Stdout, a.Stderr)
	p.meter.Begin()
	before := p.remains()
	p.entry.Begin(p.link.IsInterrupted)
	f, spent, err := x.exchange(p)
	if refusal := p.entry.Refusal(); refusal != nil {
		f, err, p.killed = nil, refusal, false
	}
	if f != nil || err != nil {
		p.kill()
	}
	used := p.meter.Measure(p.death, p.cpu, 0, x.sizeLimit(p.widestOverhead))
	p.cpu += time.Duration(used.Cpu)
	x.recordCost(time.Duration(used.Cpu))
	a.Usage.Cpu, a.Usage.PeakMemory = a.Usage.Cpu+used.Cpu, max(a.Usage.PeakMemory, used.PeakMemory)
	// The sandbox misses a short peak. A peak that the heap cannot explain consists of mapped
	// files.
	if f == nil && err == nil && p.meter.Exceeded() && p.meter.AllocatedBytes() > x.memory {
		f = outcome.OutOfMemory(x.memory)
	}
	unsuited := p.death == nil && !p.meter.Suits(x.identity.memory, 0)
	p.grown = unsuited || p.meter.Resident()-p.meter.Fresh.Resident > x.cfg.Limits.RecycleBytes
	if spent || f != nil || !x.mayLast(p) {
		p.kill()
	}
	if before.goroutines {
		p.output.Annotate(foreignOutput)
	}
	for _, notice := range x.methodNotices() {
		p.output.Append(notice)
	}
	if x.wasDisplaced {
		p.output.Append(x.crowdedWarning())
	}
	a.Stdout, a.Stderr = p.output.End(false)
	// The reason for log.Fatal in a function is in standard error, which a job does not show. Its
	// end is unknown after a cut.
	if f != nil && f.Kind == outcome.Exit && x.request.Call != "" && a.Stderr.Total == int64(len(a.Stderr.Kept)) {
		var last subprocess.Tail
		last.Add(a.Stderr.Kept)
		f.Message += last.Text()
	}
	return f, err
}
