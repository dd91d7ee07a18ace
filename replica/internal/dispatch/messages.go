package dispatch

import (
	"errors"
	"reflect"

	"farm/api"
	"farm/replica/leases"
	"farm/scheduler"
)

// checkMessages returns a report, or its failure if one of its messages could never arrive.
func (x *session) checkMessages(c *api.Complete) *api.Complete {
	if len(c.Misfits) == 0 {
		return c
	}
	var err error
	x.d.store.FSM.View(func(s *scheduler.State) { err = firstMisfit(s, c) })
	if err != nil {
		return leases.FailedReport(c, "invalid", err)
	}
	return c
}

// firstMisfit returns the error of the first message that does not fit the sender's program, and would run that program.
// Another deployment can have a method with the same name and other parameters.
func firstMisfit(s *scheduler.State, c *api.Complete) error {
	sender := s.Task(c.Task)
	if sender == nil {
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
