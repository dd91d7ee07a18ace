package tasks

import (
	"context"
	"errors"
	"fmt"

	"farm/api"
	"farm/internal/work/remark"
)

// warnOfUnfinishedLoop warns the reader of a view that shows the middle of a round. The
// warning is only advice, so the read itself reports a farm that does not answer.
func (v *View) warnOfUnfinishedLoop(ctx context.Context) {
	if m, _ := v.Messages(ctx); len(m.HalfRounds) > 0 {
		tellOrWarn(ctx, "%s", remark.UnfinishedLoop(m.HalfRounds[0], m.StoredRounds, ""))
	}
}

func (n *Namespace) warnOfUnfinishedLoop(ctx context.Context) {
	(&View{c: n.c, names: []string{n.name}, stale: n.stale}).warnOfUnfinishedLoop(ctx)
}

// skipMessage removes a failed message for which a loop waits. refusal is the answer to the usual
// removal, which remains if the task is no such message.
func (c *Client) skipMessage(ctx context.Context, id string, refusal error) error {
	_, err := c.changeStep(ctx, id, api.ChangeStep_SKIP)
	switch {
	case errors.Is(err, ErrNotFound):
		return refusal
	case err != nil:
		return fmt.Errorf("remove %s: %w", id, err)
	}
	return nil
}
