package dispatch

import (
	"errors"
	"slices"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/chunk/transfer"
	"farm/replica/apiconv"
	"farm/replica/internal/leases"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A worker reports the end of an attempt in an api.Complete. This file checks and adjusts such a
// report before it becomes a command. A report that the farm cannot take becomes the report of a
// failure, so that the task ends and the user sees why. proposereport.go has the next steps.

// maxShortage is the greatest length in bytes of api.Complete.Shortage, the text in which a worker
// explains its lack of memory.
const maxShortage = 300

// The kinds of error with which the leader fails an attempt.
const (
	failureInvalid = "invalid"
	failureDenied  = "denied"
	failureLimit   = "limit"
)

// prepareReport returns a report in the form for the log, or a failure in its place. It can change
// its argument.
func (s *session) prepareReport(report *api.Complete) (*api.Complete, error) {
	if s.HasHandlers() {
		report.Condition = nil // the farm takes no condition of a wait from a handler
	}
	report.Shortage = text.Clip(report.Shortage, maxShortage)
	report = s.checkMessages(report)
	s.dispatcher.warnIfSlow(report)
	// Only a transaction has an Access, which lists the namespaces that it has read and written.
	if report.Access == nil {
		return report, nil
	}
	checked, ownerToken := s.checkAccess(report)
	if checked.Access == nil || !s.HasHandlers() {
		return checked, nil
	}
	return s.planHandlerWrites(checked, ownerToken)
}

// checkAccess returns the report of a transaction, or a failure if the task may not read or write
// what it has reported. If the task reads an earlier version, checkAccess removes the writes and
// the subtasks from the report. ownerToken is the token that has submitted the task, if that is
// known.
func (s *session) checkAccess(report *api.Complete) (checked *api.Complete, ownerToken string) {
	var invalid, denied error
	s.dispatcher.store.FSM.View(func(state *scheduler.State) {
		task := state.Task(report.Task)
		writes := report.Access.GetWrites()
		switch {
		case slices.ContainsFunc(writes, (*api.NamespaceDelta).GetDrop):
			// A removal must come from PlanAccess, which checks the tokens, and not from a worker.
			invalid = errors.New("only handlers and clients can remove a namespace")
		case len(writes) > 0 && apiconv.OnlyAccessesVariable(task):
			invalid = errors.New("a method that converts JSON cannot change namespaces")
		case apiconv.ReadAt(task) != 0: // the task reads an earlier version, so it must change nothing
			report.Access.Writes, report.Submits = nil, nil
			if report.Ending != api.Ending_SUCCESS {
				invalid = errors.New("a task that reads an earlier version cannot wait or run again")
			}
		case task != nil:
			ownerToken = task.By
			denied = s.checkConfinement(state, task, report.Access)
		}
	})
	switch {
	case invalid != nil:
		return leases.FailedReport(report, failureInvalid, invalid), ownerToken
	case denied != nil:
		return leases.FailedReport(report, failureDenied, denied), ownerToken
	}
	return report, ownerToken
}

// checkConfinement returns an error if a subtask has tried to read a namespace that is forbidden to
// the worker of one of its ancestors. The scheduler would refuse the report too, but the task would
// then fail with the kind of its own error instead of "denied".
func (s *session) checkConfinement(state *scheduler.State, task *record.Task, access *api.Access) error {
	for _, read := range access.GetReads() {
		if result := state.PermitsSubtask(task, s.token, read.Namespace); result.Code != record.OK {
			return errors.New(result.Detail)
		}
	}
	return nil
}

// planHandlerWrites turns the variables that a handler has set into writes of items. The tokens of
// both the task and the worker must permit them.
func (s *session) planHandlerWrites(report *api.Complete, ownerToken string) (*api.Complete, error) {
	planned, err := s.dispatcher.values.PlanAccess(report.Access, ownerToken, s.token)
	if refused, ok := errors.AsType[*transfer.RefusedError](err); ok {
		return leases.FailedReport(report, failureKind(refused.Err.Code), errors.New(refused.Err.Message)), nil
	}
	report.Access = planned
	if errors.Is(err, values.ErrChanged) {
		// The handler has read outdated values, so the task must run again.
		report.Ending = api.Ending_INCOMPLETE
		return report, nil
	}
	return report, err
}

func failureKind(code api.Code) string {
	switch code {
	case api.Code_DENIED:
		return failureDenied
	case api.Code_LIMIT:
		return failureLimit
	default:
		return failureInvalid
	}
}
