package worker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/attempts"
	"farm/internal/leaderstream"
	"farm/internal/taskopts"
	"farm/internal/text"
	"farm/namespace"
)

// Limits of a report, in bytes unless stated otherwise. They must not exceed the
// scheduler's limits, because the errors of this package are clearer.
const (
	maxOutcomeBytes = 480 << 10 // all parts of an outcome that are stored with the task
	// maxResults applies to the results of a job's inputs if the cluster cannot store large
	// results, and maxLargeResults if it can. Both are below the scheduler's limits for the
	// whole message.
	maxResults      = 400 << 10
	maxLargeResults = 240 << 20
	maxFailed       = 240 << 10 // errors of a job's inputs
	maxCause        = 512       // the cause with the beginning of the message
	maxErrorLen     = 16 << 10  // the message of an error
	maxStack        = 64        // number of lines in the stack of an error
	// maxStackLine applies to one line of the stack. It can contain long names from user code
	maxStackLine = 1 << 10
)

// attemptOutput is the output of an attempt, and what it has used.
type attemptOutput struct {
	stdout, stderr streamCapture
	usage          *api.Usage
}

// finish handles the result of an attempt: it reports the attempt and makes the child
// available again.
func (e *cellExecutor) finish(c *child, cr *childRequest, res result, out attemptOutput) {
	a := cr.attempt
	report := e.buildReport(a, res, out)
	e.agent.Lock()
	defer e.agent.Unlock()
	c.process.reset()
	c.busy = false
	c.countCPU(cr.cpuBefore + time.Duration(out.usage.Cpu))
	if cr.request.allotment.memory > 0 {
		e.withMemory--
	}
	if res.death != nil || res.response != nil && res.response.retireChild {
		e.retire(c)
	}
	if res.unsent && res.interruption == notInterrupted && a.State == attempts.Running {
		e.agent.Unstart(a) // the child had died while it was idle, and the attempt must not fail for that
	} else {
		e.report(c, a, report, res)
	}
	e.agent.Dispatch()
	e.startSpares()
}

// report passes the report of an attempt on, and records the namespace that the child then
// holds.
func (e *cellExecutor) report(c *child, a *attempts.Attempt, r attempts.Report, res result) {
	succeeded := r.Ending == api.Ending_SUCCESS
	switch {
	case a.State == attempts.Removed, r.Ending == api.Ending_BLOCKED, r.Ending == api.Ending_INCOMPLETE:
	case succeeded:
		e.stats.Succeeded++
	default:
		e.stats.Failed++
	}
	if a.State == attempts.Removed || succeededInChild(res) && !succeeded {
		c.namespace = nil // the child holds changes that the namespace does not get
	}
	e.agent.Finish(a, r)
	if ns := a.Namespace; succeeded && ns != nil && c.namespace == ns {
		c.contentID, c.declarationsHash = ns.Content, ns.DeclarationsHash
	}
}

func succeededInChild(res result) bool { return res.response != nil && res.response.failure == nil }

// buildReport returns the report of an attempt. It must be called without the lock.
func (e *cellExecutor) buildReport(a *attempts.Attempt, res result, out attemptOutput) attempts.Report {
	r := &api.Complete{Task: a.Task, Attempt: a.Number, Epoch: a.Assign.Epoch, Base: a.Base, Took: int64(time.Since(a.Started)), Usage: out.usage}
	r.Outcome = &api.Outcome{
		Stdout: out.stdout.kept, StdoutCut: out.stdout.total > int64(len(out.stdout.kept)), StdoutBytes: uint64(out.stdout.total),
		Stderr: out.stderr.kept, StderrCut: out.stderr.total > int64(len(out.stderr.kept)), StderrBytes: uint64(out.stderr.total),
	}
	f := e.failureOf(a, res)
	switch {
	case f == nil:
		f = e.fillSuccess(r, a.Assign, res.response)
	case res.response != nil && f == res.response.failure:
		e.fillPartial(r.Outcome, res.response)
	}
	r.Done = doneInputs(a.Assign, r.Outcome, f)
	setEnding(r, f)
	chunks, err := e.fitOutcome(r)
	if err != nil {
		r.Put, r.Delete, r.Submits, r.Done, r.Outcome = nil, nil, nil, 0, &api.Outcome{}
		setEnding(r, &failure{kind: kindInternal, message: "the result cannot be stored: " + err.Error(), permanent: true})
	}
	chunks = append(chunks, e.addAccess(r, a.Assign.Shared, res.response)...)
	addCondition(r, res.response)
	report := attempts.Report{Complete: r, Chunks: chunks}
	if res.response != nil && res.response.reservedBytes > 0 {
		n := res.response.reservedBytes
		report.Release = func() { e.responseMemory.release(n) }
	}
	switch {
	case a.Namespace == nil:
		r.Put, r.Delete = nil, nil
	case r.Ending == api.Ending_SUCCESS:
		report.Changes = attempts.ItemDelta(res.response.delta)
		if e.cfg.Parts != nil {
			e.agent.Lock()
			smallBytes := a.Namespace.SmallBytes
			e.agent.Unlock()
			report.Chunks = append(chunks, chunkLargeItems(r.Put, smallBytes)...)
		}
	}
	return report
}

// setEnding records a failure in a report, or a success if f is nil.
func setEnding(r *api.Complete, f *failure) {
	if f == nil {
		r.Ending = api.Ending_SUCCESS
		return
	}
	r.Ending = endingOf(f)
	r.Cause = text.Clip(text.Valid(f.kind+": "+f.message), maxCause)
	if f.kind == kindWait || f.kind == kindIncomplete { // only a leader that does not know these endings keeps the outcome
		r.Outcome = &api.Outcome{Error: text.TaskError(kindInvalid, api.NoTransactions, nil)}
		return
	}
	r.Outcome.Error = text.TaskError(f.kind, text.Clip(f.message, maxErrorLen), stackLines(f.stack))
}

// stackLines shortens a stack for a report.
func stackLines(stack []string) []string {
	out := slices.Clone(stack[:min(len(stack), maxStack)])
	for i, line := range out {
		out[i] = text.Clip(line, maxStackLine)
	}
	return out
}

// doneInputs returns the number of inputs of the job for which the attempt has a result. A
// stopped attempt has none.
func doneInputs(in *api.Assign, o *api.Outcome, f *failure) uint64 {
	switch {
	case in.Fold && f == nil && (len(in.Results) > 0 || in.LargeResult != nil):
		return 1 // the function of the fold was called, so the task has the fold's value
	case in.Job == "" || in.Fold:
		return 0
	case f == nil:
		return uint64(max(len(o.Results), 1))
	}
	return uint64(len(o.Results) - len(o.Failed))
}

// fillPartial adds the results of the successful inputs and the errors of the others to the
// outcome. If they are too large, it adds none, and all inputs count as failed.
func (e *cellExecutor) fillPartial(o *api.Outcome, resp *response) {
	if len(resp.failed) == 0 {
		return
	}
	resp.addResults(o)
	n := 0
	for _, x := range o.Failed {
		n += proto.Size(x.Error)
	}
	if n+leaderstream.OutcomeSize(o) > maxOutcomeBytes && (n > maxFailed || !e.storesLargeResults()) {
		o.Results, o.Failed, o.Missing, o.Encoded, o.ResultType = nil, nil, nil, nil, ""
	}
}

func endingOf(f *failure) api.Ending {
	switch {
	case f.kind == kindCancelled:
		return api.Ending_STOPPED
	case f.kind == kindWait:
		return api.Ending_BLOCKED
	case f.kind == kindIncomplete:
		return api.Ending_INCOMPLETE
	case f.permanent:
		return api.Ending_PERMANENT
	}
	return api.Ending_FAILURE
}

// failureOf returns the reason why the attempt failed, or nil if it succeeded.
func (e *cellExecutor) failureOf(a *attempts.Attempt, res result) *failure {
	switch {
	case succeededInChild(res):
		return e.checkLevel(a)
	case res.interruption == stopped:
		return &failure{kind: kindCancelled, message: "cancelled"}
	case res.interruption == timedOut:
		return &failure{kind: kindTimeout, message: fmt.Sprintf("timed out after %v", e.timeout(a))}
	case res.death != nil:
		l := e.cfg.Limits
		l.MemoryBytes = cmp.Or(a.Assign.GetResources().GetMemory(), l.MemoryBytes)
		return res.death.describe(l)
	case res.response == nil:
		return &failure{kind: kindInternal, message: "the worker stopped the attempt"}
	case res.response.failure.kind == kindCancelled:
		return &failure{kind: kindInternal, message: "the cell's process stopped the attempt without a request"}
	}
	return res.response.failure
}

// fillSuccess adds the results of a successful attempt to its report. It returns a failure
// if they exceed a limit.
func (e *cellExecutor) fillSuccess(r *api.Complete, assign *api.Assign, resp *response) *failure {
	o := r.Outcome
	o.Value, o.Type = resp.value, resp.valueType
	o.ValueMissing, o.ValueShown = resp.valueMissing, resp.valueShown
	resp.addResults(o)
	if n := leaderstream.OutcomeSize(&api.Outcome{Results: o.Results, Encoded: o.Encoded, Missing: o.Missing}); n > maxResults && !e.storesLargeResults() {
		o.Value, o.Type, o.Results, o.Encoded, o.Missing = nil, "", nil, nil, nil
		return &failure{kind: kindLimit, message: fmt.Sprintf("results: %d bytes is over the limit of %d; give each task fewer inputs (--chunk)", n, maxResults)}
	}
	if f := fillSubmits(r, resp.submitted); f != nil {
		return f
	}
	if slices.ContainsFunc(r.Submits, func(s *api.Submit) bool { return s.Work.IsMessage }) && (e.cfg.Messages == nil || !e.cfg.Messages()) {
		r.Submits = nil
		return &failure{kind: kindInvalid, message: api.NoTransactions, permanent: true}
	}
	if err := taskopts.CheckSubtasks(assign, r.Submits...); err != nil {
		r.Submits = nil
		return &failure{kind: kindInvalid, message: err.Error(), permanent: true}
	}
	n := 0
	for k, v := range resp.delta.Put {
		n += len(k) + len(v)
		r.Put = append(r.Put, &api.Item{Key: k, Value: v})
	}
	slices.SortFunc(r.Put, func(a, b *api.Item) int { return strings.Compare(a.Key, b.Key) })
	r.Delete = resp.delta.Delete
	for _, d := range resp.imported {
		n += d.Size()
	}
	if limit := e.cfg.Limits.DeltaBytes; int64(n) > limit {
		r.Put, r.Delete, r.Submits = nil, nil, nil
		return &failure{kind: kindLimit, message: fmt.Sprintf("changes to the namespace: %d bytes is over the limit of %d", n, limit)}
	}
	return nil
}

// maxSubmits is the maximum size of the tasks that an attempt submits, encoded, in bytes. A
// child that keeps the limits of package namespace stays below it.
const maxSubmits = namespace.MaxSubmissionBytes + namespace.MaxSubmissions*256

// fillSubmits adds the submitted tasks to the report. It checks the limits again, because
// the worker does not trust the child.
func fillSubmits(r *api.Complete, submits [][]byte) *failure {
	size := 0
	for _, b := range submits {
		size += len(b)
	}
	if len(submits) > namespace.MaxSubmissions || size > maxSubmits {
		return &failure{kind: kindLimit, message: fmt.Sprintf("the cell submits %d tasks with %d bytes; the limits are %d tasks and %d bytes", len(submits), size, namespace.MaxSubmissions, maxSubmits)}
	}
	for _, b := range submits {
		s := &api.Submit{}
		if err := proto.Unmarshal(b, s); err != nil || s.Work == nil {
			r.Submits = nil
			return &failure{kind: kindInternal, message: "the worker cannot decode a task that the cell submits"}
		}
		r.Submits = append(r.Submits, s)
	}
	return nil
}

// childRequest is an attempt that a child must run.
type childRequest struct {
	attempt *attempts.Attempt
	request *request
	timeout time.Duration

	cpuBefore time.Duration // processor time of the child before the attempt
	heldBytes int64         // estimated memory of the namespace, if the child already has it
}
