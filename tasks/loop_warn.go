package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/api"
	"farm/internal/work/group"
	"farm/internal/work/remark"
	"farm/internal/work/rerun"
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

// warnBeforeLoop warns if a named loop is about to run on doubtful variables, or among commands that
// the farm may have forgotten. A loop can run for hours, so its report would come too late. The
// result has the warnings about a loop that exists.
func (v *View) warnBeforeLoop(ctx context.Context, t *Task, o *StepOptions) (warnings []string, err error) {
	x, err := v.c.findStep(ctx, t.ID, true)
	if refusesRecord(err) { // the request that opens the loop has the better error
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if x.GetRounds() == 0 {
		v.warnBeforeFirstRound(ctx, t.ID)
		return nil, nil
	}
	warnings = v.c.warningsOfRepetition(ctx, x, o.Rounds)
	for _, warning := range warnings {
		tellOrWarn(ctx, "%s", warning)
	}
	return warnings, nil
}

// warnBeforeFirstRound warns if a new loop may have run before. It reads only both ends of the group,
// of which one can be a coordinator without state.
func (v *View) warnBeforeFirstRound(ctx context.Context, id string) {
	if len(v.names) == 0 || group.LacksName(id) {
		return
	}
	for _, name := range slices.Compact([]string{v.names[0], v.names[len(v.names)-1]}) {
		if v.c.warnOfRemovedLoop(ctx, id, name) || v.c.warnOfOlderLoop(ctx, id, name) {
			return
		}
	}
}

// warnOfRemovedLoop warns if a new loop would build on the results of a removed loop with its ID.
//
// That happens when a script starts again after "farm task remove": its setup has an ID too, and is
// skipped. It cannot be an error, because other scripts free the ID on purpose to run further rounds.
func (c *Client) warnOfRemovedLoop(ctx context.Context, id, namespace string) (hasWarned bool) {
	// The namespace can be new. Other errors recur in the request that opens the loop.
	history, _ := c.Namespace(namespace).Changes(ctx)
	if !keepsResultsOfLoop(history, id) {
		return false
	}
	tellOrWarn(ctx, "warning: loop %s begins at round 1, but %s still has the results of a removed loop with that ID, "+
		"so the new result can be wrong; %s", id, namespace, rerun.StartOver)
	return true
}

// keepsResultsOfLoop reports whether a loop has changed variables in a history, and no later task has
// overwritten any of them. The history has the newest version first.
func keepsResultsOfLoop(history []VersionChanges, id string) (keeps bool) {
	overwritten := map[string]bool{}
	for _, version := range history {
		isOfLoop := strings.HasPrefix(version.Task, id+"/")
		if isOfLoop && version.Partial && len(overwritten) > 0 { // its list lacks the overwritten variables
			return false
		}
		for _, item := range version.Items {
			switch {
			case !item.Variable:
			case isOfLoop && overwritten[item.Name]:
				return false
			case isOfLoop:
				keeps = true
			case !keeps && item.Change != "added":
				overwritten[item.Name] = true
			}
		}
	}
	return keeps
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
