package tasks

import (
	"context"

	"farm/internal/work/warning"
)

// warnOfUnfinishedLoop warns the reader of a view that shows the middle of a round. The
// warning is only advice, so the read itself reports a farm that does not answer.
func (v *View) warnOfUnfinishedLoop(ctx context.Context) {
	if m, _ := v.Messages(ctx); len(m.HalfRounds) > 0 {
		warnUser(ctx, "%s", warning.UnfinishedLoop(m.HalfRounds[0], m.StoredRounds, ""))
	}
}

func (n *Namespace) warnOfUnfinishedLoop(ctx context.Context) {
	(&View{c: n.c, names: []string{n.name}, stale: n.stale}).warnOfUnfinishedLoop(ctx)
}
