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

// This file ends the attempt of a cell. finish takes the result of the exchange with the child,
// builds the report without the lock (reportOf), and then, with the lock, releases the child and
// passes the report to the agent.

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
	attempt := cr.attempt
	var report attempts.Report
	// A child that has only encoded its working copy has run no code, so its attempt gets no report
	// and starts again (workingcopy.go).
	hasEncoded := cr.request.kind == encodeWorkingCopy && succeededInChild(res) && !res.exceededMemory
	if hasEncoded {
		report.Changes = res.response.changes(cr)
		attempt.Reserved = res.response.reservedBytes
		report.Changes.SplitLarge()
	} else {
		report = e.reportOf(cr, res)
	}
	e.Agent.Lock()
	defer e.Agent.Unlock()
	attempt.Unwatch(cr.cpuBefore + time.Duration(attempt.Usage.Cpu))
	if res.answered {
		c.heldBytes, c.namespaceOverhead = res.response.heldBytes, res.namespaceOverhead
		c.recordWorkingCopyState(res)
	}
	if res.bloated {
		c.recordLossForMemory()
	}
	e.release(c, res)
	// No code has run if the child had died while it was idle, or if it must encode its working copy
	// first. The attempt then waits for a slot again, and does not fail.
	hasNotRun := res.unsent || (cr.inStatefulProcess && res.asksToEncode())
	switch {
	case hasEncoded:
		c.passOnEncoded(report.Changes)
	case hasNotRun && res.interruption == subprocess.NotInterrupted && attempt.State == attempts.Running:
		attempt.Unstart()
	default:
		// The tracker needs these fields to follow a process that keeps a working copy.
		report.Process, report.Kept, report.Held = c, c.keepsChanges, c.heldBytes
		report.Resident, report.Fresh = c.process.meter.Growth(), c.process.meter.FreshPrivate
		e.endAttempt(c, attempt, report, res)
	}
	if c.keepsChanges && c.isAbandoned() {
		e.retire(c)
	}
	c.attempt = runner.Attempt{} // an idle child keeps no output
	e.Agent.Dispatch()
	e.startSpares()
}

// reportOf returns the report for the result of an attempt. It must be called without the lock.
func (e *cellExecutor) reportOf(cr *childRequest, res result) attempts.Report {
	attempt := cr.attempt
	if err := e.lostRoundsError(cr, res); err != nil {
		if res.response != nil {
			attempt.Reserved = res.response.reservedBytes
		}
		return attempt.ReportError(e.runContext, err, nil)
	}
	if err := e.checkSignals(attempt, res); err != nil {
		return attempt.ReportError(e.runContext, err, nil)
	}
	if res.memoryErr != nil && res.interruption == subprocess.NotInterrupted {
		attempt.Ran = res.ran
		return attempt.ReportError(e.runContext, res.memoryErr, res.response.failure)
	}
	return e.buildReport(cr, res)
}

// checkSignals returns runner.ErrSignalled if another process has killed the child of an attempt
// while the worker is being stopped, as at a shutdown of the machine. The task is then not to
// blame.
func (e *cellExecutor) checkSignals(attempt *runner.Attempt, res result) error {
	isKilled := res.death != nil && res.death.Killed() && !res.unsent
	isKilledByWorker := res.exceededMemory || res.interruption != subprocess.NotInterrupted
	if !isKilled || isKilledByWorker {
		return nil
	}
	return attempt.CheckSignals(context.Background(), runner.NoWitness{}, runner.KilledByAnother, 0)
}

// endAttempt passes the report of an attempt on, and records the namespace that the child then
// holds.
func (e *cellExecutor) endAttempt(c *child, attempt *runner.Attempt, report attempts.Report, res result) {
	succeeded := report.Complete != nil && report.Ending == api.Ending_SUCCESS
	isRemoved := attempt.State == attempts.Removed
	willRunAgain := report.Complete == nil || report.Ending == api.Ending_BLOCKED || report.Ending == api.Ending_INCOMPLETE
	if !isRemoved && !willRunAgain {
		if succeeded {
			e.stats.Succeeded++
		} else {
			e.stats.Failed++
		}
	}
	if isRemoved || (succeededInChild(res) && !succeeded) {
		c.namespace = nil // the child holds changes that the namespace does not get
	}
	if !res.answered {
		c.namespace = nil // the request with the namespace may not have reached the child
	}
	attempt.End(report)
	if ns := attempt.Namespace; succeeded && ns != nil && c.namespace == ns {
		c.contentID, c.declarationsHash = ns.Content, ns.DeclarationsHash
	}
}

func succeededInChild(res result) bool { return res.response != nil && res.response.failure == nil }

// permanentFailure returns the failure for an error that a retry would repeat.
func permanentFailure(kind string, err error) *outcome.Failure {
	const permanent = true
	return outcome.FailureOf(kind, err, permanent)
}

// buildReport returns the report of an attempt whose end is a success or a failure of its task. It
// must be called without the lock.
func (e *cellExecutor) buildReport(cr *childRequest, res result) attempts.Report {
	attempt := cr.attempt
	if res.response != nil {
		for _, w := range res.response.slowSteps {
			attempt.RecordWhole(w)
		}
	}
	complete := attempt.NewReport()
	failure := e.failureOf(attempt, res)
	var arguments []chunk.Chunk
	switch {
	case failure == nil:
		failure = e.fillSuccess(complete, attempt, res.response)
		if failure == nil && !attempt.OnFastPath { // messages on the fast path keep their arguments
			arguments, failure = e.attachArguments(complete.Submits)
		}
		if failure != nil {
			complete.Put, complete.Delete, complete.Submits = nil, nil, nil
		}
	// The report keeps the results of the inputs that have succeeded.
	case res.response != nil && failure == res.response.failure:
		e.Stored.FillPartial(complete.Outcome, &res.response.results)
	}
	if res.response != nil {
		attempt.Reserved = res.response.reservedBytes
	}
	report := attempt.Seal(complete, failure)
	report.Chunks = append(report.Chunks, arguments...)
	report.Chunks = append(report.Chunks, e.addAccess(complete, attempt.Shared, res.response)...)
	addCondition(complete, res.response)
	complete.VotesToStop = complete.Ending == api.Ending_SUCCESS && res.response.votesToStop
	switch {
	case attempt.Namespace == nil: // a private namespace, or a transaction, whose changes are in Access
		complete.Put, complete.Delete = nil, nil
	case complete.Ending == api.Ending_SUCCESS:
		report.Changes = res.response.changes(cr)
		if e.cfg.Parts != nil { // the worker can upload chunks, so large items travel that way
			e.Agent.Lock()
			smallBytes := attempt.Namespace.SmallBytes
			e.Agent.Unlock()
			report.SetChanges(report.Changes, smallBytes)
		}
	}
	return report
}

// failureOf returns the reason why the attempt failed, or nil if it succeeded.
func (e *cellExecutor) failureOf(attempt *runner.Attempt, res result) *outcome.Failure {
	memory := cmp.Or(attempt.Assign.GetResources().GetMemory(), e.cfg.Limits.MemoryBytes)
	switch {
	case res.exceededMemory && res.interruption != subprocess.Stopped:
		return outcome.OutOfMemory(memory)
	case succeededInChild(res):
		return nil
	case res.interruption == subprocess.Stopped:
		return outcome.Stopped()
	case res.interruption == subprocess.TimedOut:
		return outcome.TimedOut(attempt.Timeout(e.cfg.Limits.Timeout))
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
func (e *cellExecutor) fillSuccess(complete *api.Complete, attempt *runner.Attempt, resp *response) *outcome.Failure {
	out := complete.Outcome
	out.Value, out.Type = resp.value, resp.valueType
	out.ValueMissing, out.ValueShown = resp.valueMissing, resp.valueShown
	if failure := e.Stored.FillResults(out, &resp.results); failure != nil {
		return failure
	}
	cells := 1 + attempt.FurtherBegun // the task and its further direct messages
	subtasks, failure := decodeSubtasks(resp.submitted, cells)
	if failure != nil {
		return failure
	}
	complete.Submits = subtasks
	changedBytes := 0
	for key, item := range resp.delta.Put {
		changedBytes += len(key) + len(item)
		complete.Put = append(complete.Put, &api.Item{Key: key, Value: item})
	}
	slices.SortFunc(complete.Put, func(a, b *api.Item) int { return strings.Compare(a.Key, b.Key) })
	complete.Delete = resp.delta.Delete
	for key, item := range resp.patched {
		changedBytes += len(key) + item.Size()
	}
	for _, d := range resp.imported {
		changedBytes += d.Size()
	}
	if limit := e.cfg.Limits.DeltaBytes; int64(changedBytes) > limit {
		return &outcome.Failure{Kind: outcome.Limit, Message: fmt.Sprintf("changes to the namespace: %d bytes is over the limit of %d", changedBytes, limit)}
	}
	return nil
}

// submitOverhead is a generous size for the encoding of a submitted task besides its content.
const submitOverhead = 256

// maxSubmits is the maximum size of the tasks that an attempt submits, encoded and without the
// arguments of messages. A child that keeps the limits of package namespace stays below it.
const maxSubmits = namespace.MaxSubmissionBytes + namespace.MaxSubmissions*submitOverhead

// decodeSubtasks decodes the tasks that a child has submitted in one exchange. cells is the number
// of cells in that exchange, each of which has its own limits. It checks these limits again,
// because the worker does not trust the child.
func decodeSubtasks(submits [][]byte, cells int) (subtasks []*api.Submit, failure *outcome.Failure) {
	taskBytes, messageBytes := 0, 0
	for i, encoded := range submits[:min(len(submits), cells*taskopts.MaxMessages)] {
		subtask := &api.Submit{}
		if err := proto.Unmarshal(encoded, subtask); err != nil || subtask.Work == nil {
			return nil, &outcome.Failure{Kind: outcome.Internal, Message: "the worker cannot decode a task that the cell submits"}
		}
		subtasks = append(subtasks, subtask)
		taskBytes += len(encoded) - argumentBytes(subtask)
		if i > 0 && repeatsArguments(subtask.Work) { // it shares the arguments of the previous message
			subtask.Work.Encoded = subtasks[i-1].Work.Encoded
		}
		messageBytes += argumentBytes(subtask)
	}
	if messageBytes > cells*maxMessageBytes {
		return nil, &outcome.Failure{Kind: outcome.Limit, Message: fmt.Sprintf("the messages of the cell have %d bytes; the limit is %d", messageBytes, maxMessageBytes)}
	}
	if len(submits) > cells*taskopts.MaxMessages || taskBytes > cells*maxSubmits {
		return nil, &outcome.Failure{Kind: outcome.Limit, Message: fmt.Sprintf("the cell submits %d tasks with %d bytes; the limits are %d tasks and %d bytes", len(submits), taskBytes, taskopts.MaxMessages, maxSubmits)}
	}
	return subtasks, nil
}
