package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"farm/api"
	"farm/internal/work/feature"
	"farm/internal/work/remark"
)

// warnOfUnfinishedLoop warns the reader of a view in which a loop is in the middle of a round. The
// warning is only advice, so the read itself reports a farm that does not answer.
func (v *View) warnOfUnfinishedLoop(ctx context.Context) {
	if m, _ := v.Messages(ctx); len(m.Loops) > 0 {
		tellOrWarn(ctx, "%s", remark.UnfinishedLoop(m.Loops[0], m.StoredRounds, ""))
	}
}

func (n *Namespace) warnOfUnfinishedLoop(ctx context.Context) {
	(&View{c: n.c, names: []string{n.name}, stale: n.stale}).warnOfUnfinishedLoop(ctx)
}

// warnOfOverwrites warns before a command continues a loop whose variables other work has changed.
// A loop can run for hours, so its report would come too late. The result has the warnings that an
// interface has shown, which the report must not repeat.
func (c *Client) warnOfOverwrites(ctx context.Context, id string) (shown []string, err error) {
	x, err := c.findStep(ctx, id, true)
	if refusesRecord(err) { // the request that opens the loop has the better error
		return nil, nil
	}
	if x.GetRounds() == 0 {
		return nil, err
	}
	for _, warning := range stepWarnings(x) {
		if remark.Tell(ctx, warning) {
			shown = append(shown, warning)
		} else {
			warnOnce(warning)
		}
	}
	return shown, nil
}

// without returns a copy of a list without the elements of another.
func without(list, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(text string) bool { return slices.Contains(unwanted, text) })
}

// skipMessage removes a failed message for which a loop waits. refusal is the answer to the usual
// removal, which remains if the task is no such message.
func (c *Client) skipMessage(ctx context.Context, id string, refusal error) error {
	if known, _ := c.conn.SeemsToHave(ctx, feature.RestartedScripts); !known {
		return refusal
	}
	_, err := c.changeStep(ctx, id, api.ChangeStep_SKIP)
	switch {
	case errors.Is(err, ErrNotFound):
		return refusal
	case err != nil:
		return fmt.Errorf("remove %s: %w", id, err)
	}
	return nil
}
