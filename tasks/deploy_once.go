package tasks

import (
	"context"

	"farm/api"
)

// checkOnces gives a method without a deployment the check of a stored sync.Once. p can be nil. A task
// that exists already passes, so that a repeated command continues it.
func (c *Client) checkOnces(ctx context.Context, p *Program, msg *api.Submit) error {
	if msg.Namespace == "" {
		return nil
	}
	refusal := p.cargo().CheckOnces(ctx, msg.Work.Call)
	if refusal != nil && msg.Id != "" {
		if _, err := c.Get(ctx, msg.Id); err == nil {
			return nil
		}
	}
	return refusal
}
