package runner

import (
	"cmp"
	"slices"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/wire"
	"farm/internal/sandbox"
	"farm/internal/worker/internal/subprocess"
	"farm/internal/worker/internal/workdir"
)

// Attempt is an attempt between Base.Begin and its End. The goroutine that runs it owns the
// exported fields.
type Attempt struct {
	FoldedTo uint64 // as in api.Complete

	*attempts.Attempt
	Grant agent.Grant

	// The executor fills these fields for the report.
	Stdout, Stderr subprocess.Capture
	Usage          *api.Usage       // nil if nothing has run
	Lost           workdir.Created  // the files that the code has created, if the task keeps none
	Notice         string           // a sentence that the user should read once for each job
	Reserved       int64            // bytes of the budget that the result uses
	Ran            bool             // its code has begun
	Witness        *sandbox.Witness // detects signals to all processes since the start of its last process; can be nil

	// Refused has the errors of the inputs that lack a product of an earlier job, by their index.
	// The executor lets these inputs fail without a call, and Seal gives them these errors.
	Refused map[int]*api.TaskError

	slow      []*api.SlowStep // large variables that it has loaded or stored as a whole
	base      *Base
	execution attempts.Execution

	// The agent's lock guards these fields.
	process    Process // nil unless the attempt is watched
	output     *subprocess.Output
	countedCPU time.Duration // the part of the process's processor time that is already counted
	holdsDrain bool          // its code has ended, so a draining worker waits for its report
}

// Process is a process, or a tree of processes, that runs an attempt.
type Process interface {
	// Sample returns the processor time of its whole life, and its present memory in bytes. It can
	// kill a process that exceeds its memory. The caller holds the agent's lock, so it must not
	// wait.
	Sample() (cpu time.Duration, memory int64)
}

// Watch lets each tick measure a process and send its output. cpuBefore is the processor time that
// the process has used for other attempts. The caller must hold the lock.
func (a *Attempt) Watch(p Process, output *subprocess.Output, cpuBefore time.Duration) {
	a.process, a.output = p, output
	a.countedCPU = cpuBefore
	a.releaseDrain() // its code goes on in another process
}

// Unwatch ends Watch. cpu is the final result of Process.Sample. The caller must hold the lock.
func (a *Attempt) Unwatch(cpu time.Duration) {
	a.countCPU(cpu)
	a.process, a.output = nil, nil
}

// countCPU adds the processor time of the process up to the given total to the use of the worker.
func (a *Attempt) countCPU(total time.Duration) {
	a.base.usedCPU += max(total-a.countedCPU, 0)
	a.countedCPU = max(total, a.countedCPU)
}

// Timeout returns the timeout of the task, or the given default if it has none.
func (a *Attempt) Timeout(fallback time.Duration) time.Duration {
	return cmp.Or(time.Duration(max(a.Assign.Timeout, 0)), fallback)
}

// NumberForCode returns the number of the attempt as its code sees it. If the task comes from a
// divided batch, the attempts of that batch do not count.
func (a *Attempt) NumberForCode() uint32 {
	batchAttempts := min(a.Work.DividedAfter, a.Number-1)
	return a.Number - batchAttempts
}

// SharedFiles returns the bundle that the task or its job shares, or nil.
func (a *Attempt) SharedFiles() *api.Manifest {
	return cmp.Or(a.Assign.GetAttached().GetShared(), a.JobSpec.GetAttached().GetShared())
}

// SendProgress passes the body of a child's frame of progress to the leader. It returns an error
// for an invalid body.
func (a *Attempt) SendProgress(body []byte) error {
	in := wire.NewReader(body)
	progress := &api.Progress{Task: a.Task, Attempt: a.Number, Done: in.Int(), Total: in.Int()}
	if err := in.Done(); err != nil {
		return err
	}
	if !a.OnFastPath { // otherwise the leader does not know the attempt
		a.base.Agent.Progress(progress)
	}
	return nil
}

// End frees the slot of the attempt, and passes its report to the agent. If the report is empty,
// the task goes back to the farm, which costs no retry. The caller must hold the lock, and then
// call Agent.Dispatch.
func (a *Attempt) End(report attempts.Report) {
	a.unregister()
	if report.Complete == nil {
		a.base.Agent.Return(a.Attempt)
		return
	}
	a.base.Agent.Finish(a.Attempt, report)
}

// Unstart is like End, but lets the attempt wait for a slot again. Its code must not have begun,
// and it must not have been discarded.
func (a *Attempt) Unstart() {
	a.unregister()
	a.base.Agent.Unstart(a.Attempt)
}

// unregister is the opposite of Base.Begin.
func (a *Attempt) unregister() {
	b := a.base
	i := slices.Index(b.running, a)
	b.running = slices.Delete(b.running, i, i+1)
	if a.Grant.Memory > 0 {
		b.bookingAttempts--
	}
	a.releaseDrain()
}
