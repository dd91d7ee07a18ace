package leases

import (
	"fmt"

	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// A message of a worker can report attempts, return attempts, and ask for a drain or for another
// number of slots. This file turns these requests into commands, and answers the reports that the
// scheduler refuses.

// Commands returns the commands for a message of the worker. They must be proposed in this
// order. If the result of a Complete is Stale, the caller must call RefuseReport, and if it is
// Missing, RequestChunks. Commands is safe for concurrent use.
func (s *Session) Commands(msg *api.FromWorker) ([]record.Command, error) {
	cmds := make([]record.Command, 0, len(msg.Completes))
	for _, report := range msg.Completes {
		cmd, err := s.completeCommand(report)
		if err != nil {
			// An invalid report fails its task. If the stream ended instead, the worker would
			// repeat the report on each new stream.
			cmd, err = s.completeCommand(FailedReport(report, "invalid", err))
		}
		if err != nil {
			return nil, err
		}
		cmds = append(cmds, cmd)
	}
	if msg.Draining {
		cmds = append(cmds, &record.DrainWorker{Worker: s.worker, Drain: true})
	}
	if msg.Resize != nil {
		cmds = append(cmds, &record.WorkerSlots{Worker: s.worker, Incarnation: s.incarnation, Slots: msg.Resize.Slots})
	}
	if len(msg.Returns) > 0 {
		// Forgot names the namespaces that the worker no longer has in memory.
		cmd := &record.Return{Worker: s.worker, Incarnation: s.incarnation, LacksNamespace: len(msg.Forgot) > 0}
		for _, attempt := range msg.Returns {
			cmd.Attempts = append(cmd.Attempts, record.AttemptRef{Task: attempt.Task, Number: attempt.Attempt})
		}
		cmds = append(cmds, cmd)
	}
	return cmds, nil
}

// completeCommand converts the report of an attempt into its command.
func (s *Session) completeCommand(report *api.Complete) (*record.Complete, error) {
	submits, err := submitCommands(report)
	if err != nil {
		return nil, err
	}
	outcome, err := apiconv.Outcome(report)
	if err != nil {
		return nil, err
	}
	// The task will run again, so this outcome does not count.
	if report.Ending == api.Ending_BLOCKED || report.Ending == api.Ending_INCOMPLETE {
		outcome = nil
	}
	cmd := &record.Complete{
		Task: report.Task, Attempt: report.Attempt, Worker: s.worker, Incarnation: s.incarnation,
		Epoch: report.Epoch, BaseVersion: report.Base,
		Status: record.Status(report.Ending), Cause: report.Cause, Outcome: outcome,
		Duration: report.Took, Wait: report.Wait, Until: report.Until, InputsDone: report.Done,
		Usage: apiconv.ReportedUsage(report.Usage), Discarded: apiconv.Discarded(report),
		Named: apiconv.NamedFilesLeft(report), Removes: report.Removes, VotesToStop: report.VotesToStop,
		StoreInterval: report.Stretch, WorkingCopy: report.Draft, Shortage: report.Shortage,
		FoldedTo: report.FoldedTo,
		Notes:    report.Notes, Oversized: report.Oversized, Undraftable: report.Undraftable,
	}
	if cmd.LargeResult, err = transfer.DecodeManifest(report.LargeResult); err != nil {
		return nil, err
	}
	if cmd.Files, err = transfer.DecodeManifest(report.Files); err != nil {
		return nil, err
	}
	if cmd.Passed, err = apiconv.PassedFiles(report.Passed); err != nil {
		return nil, err
	}
	if cmd.Delta, err = apiconv.Delta(report.Put, report.Delete); err != nil {
		return nil, err
	}
	if report.Access != nil {
		if cmd.Access, err = apiconv.Access(report.Access); err != nil {
			return nil, err
		}
	}
	cmd.Submits = submits
	cmd.Condition = apiconv.Condition(report.Condition)
	copyBindings(cmd, report)
	if report.Unstarted > 0 { // the batch has stopped early, and gives these inputs back
		cmd.Yield = &record.Yield{Unstarted: report.Unstarted}
	}
	return cmd, nil
}

// submitCommands returns the commands for the tasks that a report submits. The error names the
// first invalid submission.
func submitCommands(report *api.Complete) (cmds []*record.Submit, err error) {
	for i, submit := range report.Submits {
		cmd, err := apiconv.Submit(submit)
		if err != nil {
			return nil, fmt.Errorf("submission %d, task %s: %w", i+1, submit.GetId(), err)
		}
		cmd.Inputs = 0 // the inputs of such tasks are not counted
		cmds = append(cmds, cmd)
	}
	return cmds, nil
}

// FailedReport converts a report that the farm cannot accept into a permanent failure of the given
// kind. The result has no changes, and the answer to it tells the worker which version of the
// namespace is valid.
func FailedReport(report *api.Complete, kind string, why error) *api.Complete {
	original := report.GetOutcome()
	outcome := &api.Outcome{
		Stdout: original.GetStdout(), StdoutCut: original.GetStdoutCut(),
		Stderr: original.GetStderr(), StderrCut: original.GetStderrCut(),
		Error: &api.TaskError{Kind: kind, Message: why.Error()},
	}
	return &api.Complete{
		Task: report.Task, Attempt: report.Attempt, Epoch: report.Epoch, Base: report.Base,
		Ending: api.Ending_PERMANENT, Cause: kind + ": " + why.Error(),
		Outcome: outcome, Took: report.Took, Usage: report.Usage, Notes: report.Notes, FoldedTo: report.FoldedTo,
	}
}

// RefuseReport tells the worker that its report belongs to a superseded attempt. A worker that was
// given up repeats the report on its next stream instead, where it may count.
func (s *Session) RefuseReport(cmd *record.Complete) {
	if !s.givenUp {
		s.revoke(cmd.Task, cmd.Attempt, "")
	}
}

// RequestChunks tells the worker that the farm does not have all chunks of its report. The worker
// then sends the chunks and the report again.
func (s *Session) RequestChunks(cmd *record.Complete) {
	s.link.Push(&api.Instruction{Do: &api.Instruction_Missing{Missing: &api.AttemptRef{Task: cmd.Task, Attempt: cmd.Attempt}}})
}
