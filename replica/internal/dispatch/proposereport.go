package dispatch

import (
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/replica/apiconv"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/store"
	"farm/scheduler"
	"farm/scheduler/record"
)

// The checked report of an attempt (see report.go) enters the log as the command record.Complete.
// This file completes that command, proposes it, and tells the worker if the scheduler refuses it.

// proposeReport proposes the command for a report. sent is the worker's message from which the
// command was made. If the command is too large for the log, proposeReport proposes a failure
// instead.
func (s *session) proposeReport(report *record.Complete, sent *api.Complete) error {
	d := s.dispatcher
	d.addLeaderFacts(report)
	cmd := record.WithToken(s.token, report)
	if err := s.proposeBundle(sent); err != nil {
		return err
	}
	failpoint.Here("complete.before-propose")
	done := func(result record.Result, err error) { s.handleReportResult(report, result, err) }
	err := s.sender.Propose(d.life.Ctx, cmd, done)
	if errors.Is(err, logtypes.ErrTooLarge) {
		return s.sender.Propose(d.life.Ctx, record.WithToken(s.token, d.oversizedReport(report)), done)
	}
	return err
}

// addLeaderFacts adds to a report the facts that the leader computes for the scheduler. It also
// removes subtasks that the task may not submit.
func (d *Dispatcher) addLeaderFacts(report *record.Complete) {
	if len(report.Submits) > 0 {
		// Mark the imported namespaces that the submitted cells seem to change through calls.
		d.values.AddWritingCalls(report.Submits...)
		d.store.FSM.View(func(state *scheduler.State) {
			// A task that only reads or sets a variable can still run the JSON methods of its type.
			// The author of those methods must not submit tasks with the rights of that task.
			if apiconv.OnlyAccessesVariable(state.Task(report.Task)) {
				report.Submits = nil
			}
			apiconv.ReuseBodies(state, report.Submits)
			d.traceChildren(state, report)
		})
	}
	// The farm also keeps the files of a task that has not asked for it. All such files share a
	// limited space, whose size the scheduler takes from the report.
	if report.Files != nil || report.Passed != nil {
		d.store.FSM.View(func(state *scheduler.State) { apiconv.MarkDefaultFiles(state, report, d.DefaultSpace().Load()) })
	}
	// The scheduler may divide a batch of inputs that has failed or stopped early into smaller
	// tasks. It cannot decode the batch, so the report must bring these parts.
	if apiconv.MayDivide(report) {
		d.store.FSM.View(func(state *scheduler.State) { apiconv.AddParts(state, report) })
	}
}

// traceChildren lets the tasks that an attempt submits continue its trace.
func (d *Dispatcher) traceChildren(state *scheduler.State, report *record.Complete) {
	if d.tracer == nil {
		return
	}
	header := d.tracer.RunSpan(state, state.Task(report.Task))
	for _, child := range report.Submits {
		child.SetTrace(header)
	}
}

// proposeBundle proposes the small bundle of files that a report carries as one chunk. It does not
// wait, so that chunk and report can share a log entry. If the farm does not store the chunk, it
// refuses the report, and the worker uploads the chunk.
func (s *session) proposeBundle(report *api.Complete) error {
	carriesBundle := len(report.Bundle) > 0 && len(report.Bundle) <= transfer.CarriedBytes && report.Files != nil
	if !carriesBundle || s.HasHandlers() {
		return nil
	}
	upload := &record.Upload{Owner: s.Worker(), Hash: chunk.HashOf(report.Bundle), Bytes: report.Bundle}
	wanted := false
	// Needed reports whether the chunk must be uploaded.
	s.dispatcher.store.FSM.View(func(state *scheduler.State) { wanted = s.mayUpload(state) && state.Needed(upload.Hash) })
	if !wanted {
		return nil
	}
	return s.sender.Propose(s.dispatcher.life.Ctx, upload, func(_ record.Result, err error) { s.endIfFailed(err) })
}

// mayUpload reports whether the worker has a task, and its token is still valid.
func (s *session) mayUpload(state *scheduler.State) bool {
	worker := state.Worker(s.Worker())
	if worker == nil || worker.Assigned() == 0 {
		return false
	}
	if s.token == "" { // the worker of a node has no token
		return true
	}
	_, result := state.ValidToken(s.token)
	return result.Code == record.OK && worker.By == s.token
}

// oversizedReport returns the failure that replaces a report that does not fit into the log.
//
// An ordinary task then fails for good. But the report of a fast-path run has the messages of many
// calls, each of which may be within its own limits. So that task does not fail, and the loop only
// loses its store interval. Complete.Oversized makes the loop repeat these rounds as tasks, without
// the fast path.
func (d *Dispatcher) oversizedReport(report *record.Complete) *record.Complete {
	var isOfFastPath bool
	d.store.FSM.View(func(state *scheduler.State) {
		isOfFastPath = state.IsLive(report.Task) && state.WorkingCopyOf(state.Task(report.Task)).ReportsFastPath != 0
	})
	status := record.Permanent
	if isOfFastPath {
		status = record.WorkingCopyLost
	}
	// The ID itself can be what is too large. No task has such a long ID, so the report with the
	// shortened ID is stale.
	taskID := report.Task[:min(len(report.Task), store.MaxEntry/2)]
	return &record.Complete{
		Task:        taskID,
		Attempt:     report.Attempt,
		Worker:      report.Worker,
		Incarnation: report.Incarnation,
		Epoch:       report.Epoch,
		BaseVersion: report.BaseVersion,
		Status:      status,
		Oversized:   isOfFastPath,
		Cause:       fmt.Sprintf("limit: the report of the attempt has more than %d bytes", store.MaxEntry),
		Duration:    report.Duration,
		Parts:       report.Parts,
		Yield:       report.Yield,
	}
}

// handleReportResult receives the result of every proposed report. It asks the worker to send the
// report again if chunks are missing, and tells the worker if the attempt was superseded.
func (s *session) handleReportResult(report *record.Complete, result record.Result, err error) {
	if err != nil {
		s.endIfFailed(err)
		return
	}
	d := s.dispatcher
	switch result.Code {
	case record.Missing:
		// Passing means that no chunk is missing, but the report must come again in a later entry.
		if !result.Passing {
			d.log.Info("chunks of a report are missing", "task", report.Task, "attempt", report.Attempt, "worker", s.Worker(), "reason", result.Detail)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		s.RequestChunks(report)
	case record.Stale:
		d.log.Info("refused the report of a superseded attempt", "task", report.Task, "attempt", report.Attempt, "worker", s.Worker(), "reason", result.Detail)
		d.mu.Lock()
		defer d.mu.Unlock()
		s.RefuseReport(report)
	}
}
