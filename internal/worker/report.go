package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/namespace"
	"farm/internal/work/taskopts"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
)

// Limits of the outcome that clients receive while they wait for the task, in bytes.
const (
	maxValueJSON    = namespace.DefaultMaxResult // a value, or the result of one input
	maxWaiterOutput = outcome.MaxWaiterOutput
)

// cellSubject names the code of a child in errors.
const cellSubject = "the cell"

// finish handles the result of an attempt: it reports the attempt and makes the child
// available again.
func (e *cellExecutor) finish(c *child, cr *childRequest, res result) {
	a := cr.attempt
	var report attempts.Report
	hasEncoded := cr.request.kind == encodeWorkingCopy && succeededInChild(res) && !res.exceeded
	if hasEncoded {
		report.Changes, a.Reserved = res.response.changes(cr), res.response.reservedBytes
		report.Changes.SplitLarge()
	} else {
		report = e.reportOf(cr, res)
	}
	e.Agent.Lock()
	defer e.Agent.Unlock()
	a.Unwatch(cr.cpuBefore + time.Duration(a.Usage.Cpu))
	if res.answered {
		c.held, c.namespaceOverhead = res.response.held, res.namespaceOverhead
		c.recordKeeping(res)
	}
	if res.bloated {
		c.recordLossForMemory()
	}
	e.release(c, res)
	// The attempt must not fail because the child had died while it was idle, or must encode first.
	hasNotRun := res.unsent || (cr.inStatefulProcess && res.asksToEncode())
	switch {
	case hasEncoded:
		c.passOnEncoded(report.Changes)
	case hasNotRun && res.interruption == subprocess.NotInterrupted && a.State == attempts.Running:
		a.Unstart()
	default:
		// The tracker needs these fields to follow a process that keeps a working copy.
		report.Process, report.Kept, report.Held = c, c.keeps, c.held
		report.Resident, report.Fresh = c.process.meter.Growth(), c.process.meter.FreshPrivate
		e.report(c, a, report, res)
	}
	if c.keeps && c.isAbandoned() {
		e.retire(c)
	}
	c.attempt = runner.Attempt{} // an idle child keeps no output
	e.Agent.Dispatch()
	e.startSpares()
}

// reportOf returns the report for the result of an attempt. It must be called without the lock.
func (e *cellExecutor) reportOf(cr *childRequest, res result) attempts.Report {
	a := cr.attempt
	if err := e.lossOf(cr, res); err != nil {
		if res.response != nil {
			a.Reserved = res.response.reservedBytes
		}
		return a.ReportError(e.runContext, err, nil)
	}
	if err := e.checkSignals(a, res); err != nil {
		return a.ReportError(e.runContext, err, nil)
	}
	if res.shortage != nil && res.interruption == subprocess.NotInterrupted {
		a.Ran = res.ran
		return a.ReportError(e.runContext, res.shortage, res.response.failure)
	}
	return e.buildReport(cr, res)
}

// checkSignals returns runner.ErrSignalled if somebody has killed the child of an attempt, and the
// worker stops.
func (e *cellExecutor) checkSignals(a *runner.Attempt, res result) error {
	if res.death == nil || !res.death.Killed() || res.unsent || res.exceeded || res.interruption != subprocess.NotInterrupted {
		return nil
	}
	return a.CheckSignals(context.Background(), runner.NoWitness{}, runner.KilledByAnother, 0)
}

// report passes the report of an attempt on, and records the namespace that the child then
// holds.
func (e *cellExecutor) report(c *child, a *runner.Attempt, r attempts.Report, res result) {
	succeeded := r.Complete != nil && r.Ending == api.Ending_SUCCESS
	switch {
	// These ends count as neither a success nor a failure.
	case a.State == attempts.Removed, r.Complete == nil, r.Ending == api.Ending_BLOCKED, r.Ending == api.Ending_INCOMPLETE:
	case succeeded:
		e.stats.Succeeded++
	default:
		e.stats.Failed++
	}
	if a.State == attempts.Removed || succeededInChild(res) && !succeeded {
		c.namespace = nil // the child holds changes that the namespace does not get
	}
	if !res.answered {
		c.namespace = nil // the request with the namespace may not have reached the child
	}
	a.End(r)
	if ns := a.Namespace; succeeded && ns != nil && c.namespace == ns {
		c.contentID, c.declarationsHash = ns.Content, ns.DeclarationsHash
	}
}

func succeededInChild(res result) bool { return res.response != nil && res.response.failure == nil }

// buildReport returns the report of an attempt. It must be called without the lock.
func (e *cellExecutor) buildReport(cr *childRequest, res result) attempts.Report {
	a := cr.attempt
	if res.response != nil {
		for _, w := range res.response.whole {
			a.RecordWhole(w)
		}
	}
	r := a.NewReport()
	f := e.failureOf(a, res)
	var arguments []chunk.Chunk
	switch {
	case f == nil:
		f = e.fillSuccess(r, a, res.response)
		if f == nil && !a.OnFastPath { // messages on the fast path keep their arguments
			arguments, f = e.attachArguments(r.Submits)
		}
		if f != nil {
			r.Put, r.Delete, r.Submits = nil, nil, nil
		}
	// The report keeps the results of the inputs that have succeeded.
	case res.response != nil && f == res.response.failure:
		e.Stored.FillPartial(r.Outcome, &res.response.results)
	}
	if res.response != nil {
		a.Reserved = res.response.reservedBytes
	}
	report := a.Seal(r, f)
	report.Chunks = append(report.Chunks, arguments...)
	report.Chunks = append(report.Chunks, e.addAccess(r, a.Shared, res.response)...)
	addCondition(r, res.response)
	r.VotesToStop = r.Ending == api.Ending_SUCCESS && res.response.votesToStop
	switch {
	case a.Namespace == nil:
		r.Put, r.Delete = nil, nil
	case r.Ending == api.Ending_SUCCESS:
		report.Changes = res.response.changes(cr)
		if e.cfg.Parts != nil {
			e.Agent.Lock()
			smallBytes := a.Namespace.SmallBytes
			e.Agent.Unlock()
			report.SetChanges(report.Changes, smallBytes)
		}
	}
	return report
}

// failureOf returns the reason why the attempt failed, or nil if it succeeded.
func (e *cellExecutor) failureOf(a *runner.Attempt, res result) *outcome.Failure {
	memory := cmp.Or(a.Assign.GetResources().GetMemory(), e.cfg.Limits.MemoryBytes)
	switch {
	case res.exceeded && res.interruption != subprocess.Stopped:
		return outcome.OutOfMemory(memory)
	case succeededInChild(res):
		return nil
	case res.interruption == subprocess.Stopped:
		return outcome.Stopped()
	case res.interruption == subprocess.TimedOut:
		return outcome.TimedOut(a.Timeout(e.cfg.Limits.Timeout))
	case res.death != nil:
		return res.death.Describe(cellSubject, memory, e.cfg.Limits.StackBytes)
	case res.response == nil:
		return &outcome.Failure{Kind: outcome.Internal, Message: "the worker stopped the attempt"}
	case res.response.failure.Kind == outcome.Cancelled:
		return &outcome.Failure{Kind: outcome.Internal, Message: "the cell's process stopped the attempt without a request"}
	}
	return res.response.failure
}

// fillSuccess adds the results of a successful attempt to its report. It returns a failure
// if they exceed a limit.
func (e *cellExecutor) fillSuccess(r *api.Complete, a *runner.Attempt, resp *response) *outcome.Failure {
	o := r.Outcome
	o.Value, o.Type = resp.value, resp.valueType
	o.ValueMissing, o.ValueShown = resp.valueMissing, resp.valueShown
	if f := e.Stored.FillResults(o, &resp.results); f != nil {
		return f
	}
	subtasks, f := decodeSubtasks(resp.submitted, 1+a.FurtherBegun)
	if f != nil {
		return f
	}
	r.Submits = subtasks
	n := 0
	for k, v := range resp.delta.Put {
		n += len(k) + len(v)
		r.Put = append(r.Put, &api.Item{Key: k, Value: v})
	}
	slices.SortFunc(r.Put, func(a, b *api.Item) int { return strings.Compare(a.Key, b.Key) })
	r.Delete = resp.delta.Delete
	for key, item := range resp.patched {
		n += len(key) + item.Size()
	}
	for _, d := range resp.imported {
		n += d.Size()
	}
	if limit := e.cfg.Limits.DeltaBytes; int64(n) > limit {
		return &outcome.Failure{Kind: outcome.Limit, Message: fmt.Sprintf("changes to the namespace: %d bytes is over the limit of %d", n, limit)}
	}
	return nil
}

// maxSubmits is the maximum size of the tasks that an attempt submits, encoded and without the
// arguments of messages. A child that keeps the limits of package namespace stays below it.
const maxSubmits = namespace.MaxSubmissionBytes + namespace.MaxSubmissions*256

// decodeSubtasks decodes the tasks that a child has submitted in one exchange. cells is the number
// of cells in that exchange, each of which has its own limits. It checks these limits again,
// because the worker does not trust the child.
func decodeSubtasks(submits [][]byte, cells int) (subtasks []*api.Submit, f *outcome.Failure) {
	size, arguments := 0, 0
	for i, b := range submits[:min(len(submits), cells*taskopts.MaxMessages)] {
		s := &api.Submit{}
		if err := proto.Unmarshal(b, s); err != nil || s.Work == nil {
			return nil, &outcome.Failure{Kind: outcome.Internal, Message: "the worker cannot decode a task that the cell submits"}
		}
		subtasks = append(subtasks, s)
		size += len(b) - argumentBytes(s)
		if i > 0 && repeatsArguments(s.Work) { // it shares the arguments of the previous message
			s.Work.Encoded = subtasks[i-1].Work.Encoded
		}
		arguments += argumentBytes(s)
	}
	if arguments > cells*maxMessageBytes {
		return nil, &outcome.Failure{Kind: outcome.Limit, Message: fmt.Sprintf("the messages of the cell have %d bytes; the limit is %d", arguments, maxMessageBytes)}
	}
	if len(submits) > cells*taskopts.MaxMessages || size > cells*maxSubmits {
		return nil, &outcome.Failure{Kind: outcome.Limit, Message: fmt.Sprintf("the cell submits %d tasks with %d bytes; the limits are %d tasks and %d bytes", len(submits), size, taskopts.MaxMessages, maxSubmits)}
	}
	return subtasks, nil
}

// childRequest is an attempt that a child must run, or a check of source.
type childRequest struct {
	attempt *runner.Attempt // nil for a check
	check   *sourceCheck    // nil for an attempt
	request *request
	timeout time.Duration
	wanted  context.Context // nil unless the attempt has feeds; it ends with an interruption

	held, namespaceOverhead int64           // of the child, for the namespace that it keeps
	inStatefulProcess       bool            // the child has changes of earlier attempts that the items lack
	hasStored               bool            // the child has entered gcpace.Storing
	widest                  subprocess.Size // the greatest limit of the child during the request

	cpuBefore      time.Duration                  // processor time of the child before the attempt
	namespaceBytes int64                          // size of the namespace's items before the attempt
	bases          map[string]*attempts.LargeItem // its large items at that time
}
