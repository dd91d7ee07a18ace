package dispatch

import (
	"cmp"
	"errors"
	"slices"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/replica/apiconv"
	"farm/replica/internal/leases"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// maxShortage is the greatest length of api.Complete.Shortage in the log, in bytes.
const maxShortage = 300

// prepareReport returns a report in the form for the log: it turns the variables that a handler
// sets into writes, and turns a report that the farm cannot take into a failure.
func (x *session) prepareReport(c *api.Complete) (*api.Complete, error) {
	if x.HasHandlers() {
		c.Condition = nil
	}
	c.Shortage = text.Clip(c.Shortage, maxShortage)
	c = x.checkMessages(c)
	x.d.warnIfSlow(c)
	// Undraftable means that the task has done something that a loop cannot keep uncommitted. A
	// node of the last release could not read a command with that flag.
	if c.Undraftable {
		x.d.store.FSM.View(func(s *scheduler.State) { c.Undraftable = s.Level > record.FloorLevel })
	}
	if c.Access == nil {
		return c, nil
	}
	var refusal, denial error // of a report that is invalid, and of one that lacks a right
	var owner string
	x.d.store.FSM.View(func(s *scheduler.State) {
		switch t := s.Task(c.Task); {
		case slices.ContainsFunc(c.Access.GetWrites(), (*api.NamespaceDelta).GetDrop): // only PlanAccess checks the tokens
			refusal = errors.New("only handlers and clients can remove a namespace")
		case len(c.Access.GetWrites()) > 0 && apiconv.OnlyAccessesVariable(t):
			refusal = errors.New("a method that converts JSON cannot change namespaces")
		case apiconv.ReadAt(t) != 0: // the task reads an earlier version, so it must change nothing
			c.Access.Writes, c.Submits = nil, nil
			if c.Ending != api.Ending_SUCCESS {
				refusal = errors.New("a task that reads an earlier version cannot wait or run again")
			}
		case t != nil:
			owner, denial = t.By, x.checkConfinement(s, t, c.Access)
		}
	})
	if refusal != nil {
		c = leases.FailedReport(c, "invalid", refusal)
	}
	if denial != nil {
		c = leases.FailedReport(c, "denied", denial)
	}
	if c.Access == nil || !x.HasHandlers() {
		return c, nil
	}
	warn := func(notice string) {
		if c.Outcome != nil {
			c.Outcome.Notice = notice
		}
	}
	planned, err := x.d.values.PlanAccess(c.Access, warn, owner, x.token)
	if refused, ok := errors.AsType[*transfer.RefusedError](err); ok {
		kind := cmp.Or(map[api.Code]string{api.Code_DENIED: "denied", api.Code_LIMIT: "limit"}[refused.Err.Code], "invalid")
		return leases.FailedReport(c, kind, errors.New(refused.Err.Message)), nil
	}
	c.Access = planned
	if errors.Is(err, values.ErrChanged) {
		// The handler has read outdated values, so the task must run again.
		c.Ending = api.Ending_INCOMPLETE
		return c, nil
	}
	return c, err
}

// checkConfinement returns an error if a subtask has tried to read a namespace that is forbidden to
// the worker of one of its ancestors. The scheduler would refuse the report too, but the task would
// then fail with the kind of its own error instead of "denied".
func (x *session) checkConfinement(s *scheduler.State, t *record.Task, a *api.Access) error {
	for _, read := range a.GetReads() {
		if r := s.PermitsSubtask(t, x.token, read.Namespace); r.Code != record.OK {
			return errors.New(r.Detail)
		}
	}
	return nil
}

// proposeBundle proposes the small bundle of files that a report carries as one chunk. It does not
// wait, so that chunk and report can share a log entry. If the farm does not store the chunk, it
// refuses the report, and the worker uploads the chunk.
func (x *session) proposeBundle(c *api.Complete) error {
	if len(c.Bundle) == 0 || len(c.Bundle) > transfer.CarriedBytes || c.Files == nil || x.HasHandlers() {
		return nil
	}
	upload := &record.Upload{Owner: x.Worker(), Hash: chunk.HashOf(c.Bundle), Bytes: c.Bundle}
	wanted := false
	// Needed reports whether the chunk must be uploaded.
	x.d.store.FSM.View(func(s *scheduler.State) { wanted = x.mayUpload(s) && s.Needed(upload.Hash) })
	if !wanted {
		return nil
	}
	return x.sender.Propose(x.d.life.Ctx, upload, func(_ record.Result, err error) { x.endIfFailed(err) })
}

// mayUpload reports whether the worker has a task, and its token is still valid.
func (x *session) mayUpload(s *scheduler.State) bool {
	w := s.Worker(x.Worker())
	if w == nil || w.Assigned() == 0 {
		return false
	}
	if x.token == "" {
		return true
	}
	_, r := s.ValidToken(x.token)
	return r.Code == record.OK && w.By == x.token
}

// traceChildren lets the tasks that an attempt submits continue its trace.
func (d *Dispatcher) traceChildren(s *scheduler.State, c *record.Complete) {
	if d.tracer == nil {
		return
	}
	header := d.tracer.RunSpan(s, s.Task(c.Task))
	for _, child := range c.Submits {
		child.SetTrace(header)
	}
}
