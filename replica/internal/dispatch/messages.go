package dispatch

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/replica/internal/leases"
	"farm/scheduler"
)

// checkMessages returns the report of an attempt unchanged, or a failed report if the attempt has
// sent a message that could never be delivered.
func (x *session) checkMessages(c *api.Complete) *api.Complete {
	if len(c.Misfits)+len(c.Submits) == 0 || x.HasHandlers() {
		return c
	}
	var err error
	x.d.store.FSM.View(func(s *scheduler.State) { err = cmp.Or(firstMisfit(s, c), x.d.firstStray(s, c)) })
	if err != nil {
		return leases.FailedReport(c, "invalid", err)
	}
	return c
}

// firstMisfit returns the error of the first misfit: a message whose method or arguments do not
// match the sender's own program. A misfit is harmless if its receiver runs another program, which
// can have a method with the same name and other parameters.
func firstMisfit(s *scheduler.State, c *api.Complete) error {
	sender := s.Task(c.Task)
	if sender == nil || len(c.Misfits) == 0 {
		return nil
	}
	own := s.AttachmentsOf(sender)
	if own == nil {
		return nil
	}
	for _, m := range c.Misfits {
		if d := s.DeploymentOf(m.GetNamespace()); d == nil || reflect.DeepEqual(d.Attached.Program, own.Program) {
			return errors.New(m.GetReason())
		}
	}
	return nil
}

// firstStray returns the error of the first stray message: one that a deployed method has sent to a
// namespace in which neither a deployment nor a cell can take it. Without this check, a payment to
// a mistyped namespace such as "acc-8" would leave its sender, and open an account outside the
// service.
func (d *Dispatcher) firstStray(s *scheduler.State, c *api.Complete) error {
	if !s.IsLive(c.Task) {
		return nil
	}
	own := s.Task(c.Task).Deployment()
	if own == nil || !d.receivers.AreChecked(s, own) {
		return nil
	}
	for i, m := range c.Submits {
		call := m.GetWork().GetCall()
		switch {
		// The task is no message, or a deployment takes it.
		case m.GetNamespace() == "" || s.DeploymentOf(m.Namespace) != nil:
		case kinds.Name(m.Kind) == kinds.Program:
			return fmt.Errorf(`namespace %.200s has no deployment that could run %.200s: correct the name, or give "farm deploy" a pattern for it`, m.Namespace, call)
		case m.GetWork().GetIsMessage() && !mayHaveFunction(s, m, c.Submits[:i]):
			return fmt.Errorf(`namespace %.200s has neither a deployment nor the function %.200s: correct the names, or declare it with "farm exec"`, m.Namespace, call)
		}
	}
	return nil
}

// mayHaveFunction reports whether the receiver of a message has its function, or can get it before
// the message arrives. earlier has the earlier submissions of the same report.
func mayHaveFunction(s *scheduler.State, m *api.Submit, earlier []*api.Submit) bool {
	// Items with the prefix "d/" are declarations, and items with "v/" are variables.
	_, _, isDeclared := s.Stored(m.Namespace, "d/"+m.Work.Call)
	_, _, isVariable := s.Stored(m.Namespace, "v/"+m.Work.Call)
	// The message has a start time or dependencies, or an earlier task waits in the namespace.
	waits := m.Delay > 0 || m.At > 0 || len(m.After) > 0 || s.Head(m.Namespace) != nil
	isCellThere := func(other *api.Submit) bool {
		return other.GetNamespace() == m.Namespace && other.GetWork().GetSource() != ""
	}
	return isDeclared || isVariable || waits || slices.ContainsFunc(earlier, isCellThere)
}
