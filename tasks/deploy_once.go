package tasks

import (
	"context"

	"farm/internal/api"
)

// checkOnces returns an error if a task calls a method of a program whose receiver stores a harmful
// sync.Once, whose function fills something that farm does not store. A deployment makes the same
// check. The program can be nil. A task or loop that exists already passes, so that a repeated
// command continues it.
func (c *Client) checkOnces(ctx context.Context, p *Program, msg *api.Submit) error {
	if msg.Namespace == "" {
		return nil
	}
	refusal := p.payload().CheckOnces(ctx, msg.Work.Call)
	if refusal != nil && msg.Id != "" {
		_, getErr := c.Get(ctx, msg.Id)
		step, _ := c.findStep(ctx, msg.Id, false /* details */)
		if exists := getErr == nil || step.GetId() != ""; exists {
			return nil
		}
	}
	return refusal
}
