package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/api"
	"farm/internal/work/group"
	"farm/internal/work/rerun"
	"farm/internal/work/wording"
)

// This file finds the facts that a script hears when it starts again. They only add words, so a
// read that fails adds none, and the command itself reports a farm that does not answer.

// loopKeep is the time for which the farm remembers a finished loop.
const loopKeep = 90 * 24 * time.Hour

func (c *Client) historyOf(ctx context.Context, namespace string) (*api.History, error) {
	r, err := c.conn.Do(ctx, &api.Call{Op: &api.Call_GetHistory{GetHistory: &api.GetHistory{Namespace: namespace}}}, false)
	return r.GetHistory(), err
}

// namedLoopsIn returns the loops with chosen IDs that have run in a namespace. The farm lists those
// of its group. The history also reveals a loop that only sends messages there.
func (c *Client) namedLoopsIn(ctx context.Context, namespace string) []string {
	history, _ := c.historyOf(ctx, namespace)
	loops := slices.Clone(history.GetLoops())
	asked := slices.Clone(loops)
	for _, v := range slices.Backward(history.GetVersions()) {
		id, _, hasParent := strings.Cut(v.Task, "/")
		if !hasParent || slices.Contains(asked, id) {
			continue
		}
		asked = append(asked, id)
		if x, _ := c.findStep(ctx, id, false); x.GetRounds() > 0 {
			loops = append(loops, id)
		}
	}
	return slices.DeleteFunc(loops, group.LacksName)
}

// isRefusedID reports whether the farm has refused a submission because its ID is in use.
func isRefusedID(err error) bool {
	_, hasRun := errors.AsType[*TaskError](err)
	return !hasRun && errors.Is(err, ErrConflict) && wording.IsUsedID(err)
}

// withLoops adds the loops in the namespace of a task to the conflict of its ID. It returns other errors
// as they are. The calls of a deployment belong to a service, and not to a script.
func (c *Client) withLoops(ctx context.Context, t *Task, err error) error {
	hasCode := t.Source != "" || t.Program != nil
	if !isRefusedID(err) || t.Namespace == "" || !hasCode {
		return err
	}
	if loops := c.namedLoopsIn(ctx, t.Namespace); len(loops) > 0 {
		return &rerun.ConflictError{Err: err, Loops: loops}
	}
	return err
}

// noticesOfRepetition returns the lines for a step whose ID has been used before. They name the
// namespaces in which the step was skipped. If the farm has refused the ID where a loop has run, they
// tell how to start over instead.
func (s *step) noticesOfRepetition(ctx context.Context) []string {
	if !s.mayExist {
		return nil
	}
	if at := slices.IndexFunc(s.parts, func(p *stepPart) bool { return isRefusedID(p.err) }); at >= 0 {
		if loops := s.c.namedLoopsIn(ctx, s.parts[at].namespace); len(loops) > 0 {
			return []string{rerun.AfterLoops(loops)}
		}
		return nil
	}
	var skipped []string
	var first int64
	for _, p := range s.parts {
		if p.ranAt == 0 {
			continue
		}
		skipped = append(skipped, p.namespace)
		if first == 0 || p.ranAt < first {
			first = p.ranAt
		}
	}
	if len(skipped) == 0 || s.options.Resume != nil {
		return nil
	}
	return []string{rerun.SkippedStep(s.task.ID, skipped, unixTime(first))}
}

// examinedNamespaces is the number of namespaces whose histories wasResetWithoutID reads.
const examinedNamespaces = 3

// wasResetWithoutID reports whether a set, restore or removal without an ID has changed a namespace
// since a step began. A script repeats such a command at each start, so it is among the newest versions.
// A set with an ID belongs to the same run as the step, and takes nothing away from it.
func (c *Client) wasResetWithoutID(ctx context.Context, x *api.Step) bool {
	for _, position := range x.Replaced[:min(len(x.Replaced), examinedNamespaces)] {
		history, err := c.historyOf(ctx, x.Namespaces[position])
		if err != nil { // it was removed, or nothing rules out the reset
			return true
		}
		for _, v := range history.GetVersions() {
			if v.Made >= x.Began && c.isResetWithoutID(ctx, v, x) {
				return true
			}
		}
	}
	return false
}

func (c *Client) isResetWithoutID(ctx context.Context, v *api.Version, x *api.Step) bool {
	isOfStep := slices.Contains(x.Tasks, v.Task) || strings.HasPrefix(v.Task, x.Id+"/") || slices.Contains(x.Tasks, v.Origin)
	if v.Number == 1 && !isOfStep && group.LacksName(v.Task) { // it has created the namespace again
		return true
	}
	if !group.IsGenerated(v.Task) {
		return false
	}
	t, _ := c.findTask(ctx, v.Task)
	return t != nil && t.Worker == "" // the nodes carry out sets and restores themselves
}

// resetWarning returns the warning that the effect of a repeated step may be gone.
func resetWarning(x *api.Step) string {
	return fmt.Sprintf("warning: a set, restore or removal has changed %s since step %s ran there, so its effect may be lost; %s",
		someNamespaces(x, x.Replaced), x.Id, rerun.StartOver)
}

// changesOf returns the variables in the namespaces of a loop that other work has changed, or "".
func changesOf(x *api.Step) string {
	return wording.WithPlainSets(x.Changes)
}

// changeWarning returns the warning for a loop whose variables other work has changed, or "".
func changeWarning(x *api.Step) string {
	switch {
	case changesOf(x) != "":
		return fmt.Sprintf("warning: other work has changed variables of loop %s, so its result can be wrong: %s; %s", x.Id, changesOf(x), rerun.StartOver)
	case len(x.Replaced) > 0:
		return resetWarning(x)
	}
	return ""
}

// changeFact is changeWarning for a loop that has ended. Later work on its results is the usual case.
func changeFact(x *api.Step) string {
	switch {
	case changesOf(x) != "":
		return "other work has changed " + changesOf(x)
	case len(x.Replaced) > 0:
		return "a set, restore or removal has changed " + someNamespaces(x, x.Replaced)
	}
	return ""
}

// loopWarnings returns Loop.Warnings.
func loopWarnings(x *api.Step) []string {
	switch {
	case changeFact(x) == "":
		return nil
	case State(x.State) == Succeeded && !x.SetupRepeated:
		return []string{fmt.Sprintf("since loop %s began, %s", x.Id, changeFact(x))}
	}
	return []string{changeWarning(x)}
}

// warningsOfRepetition returns the warnings for the command of a loop that exists.
func (c *Client) warningsOfRepetition(ctx context.Context, x *api.Step, rounds int) (list []string) {
	hasRoundsLeft := !x.Agreed && x.Done < uint64(rounds)
	isDoubtful := hasRoundsLeft || x.SetupRepeated
	if !isDoubtful && changesOf(x) == "" {
		isDoubtful = c.wasResetWithoutID(ctx, x)
	}
	if warning := changeWarning(x); isDoubtful && warning != "" {
		list = append(list, warning)
	}
	if time.Duration(x.Age) >= defaultKeep {
		list = append(list, fmt.Sprintf("warning: loop %s began on %s, and farm forgets a task after 7 days, or after its --keep (Keep): "+
			"commands with an ID from that time may run again if they follow the loop, or are outside its group", x.Id, rerun.Date(unixTime(x.Began))))
	}
	return list
}

// warnOfOlderLoop warns if a loop is about to begin in the namespace of a very old loop. For example, a
// script stops in its second loop, and starts again after 100 days. The farm has forgotten the finished
// first loop by then. That loop would run again, on the variables of the second.
func (c *Client) warnOfOlderLoop(ctx context.Context, id, namespace string) (hasWarned bool) {
	loops := c.namedLoopsIn(ctx, namespace)
	if len(loops) == 0 {
		return false
	}
	x, _ := c.findStep(ctx, loops[len(loops)-1], false)
	if x == nil {
		return false
	}
	oldAge := loopKeep
	if State(x.State) != Succeeded { // a first loop has ended some time before this one began
		oldAge -= defaultKeep
	}
	if time.Duration(x.Age) < oldAge {
		return false
	}
	tellOrWarn(ctx, "warning: loop %s begins at round 1, but %s has the variables of loop %s from %s; farm forgets a finished loop after 90 days, "+
		"so loop %[1]s may now run a second time; %[5]s", id, namespace, x.Id, rerun.Date(unixTime(x.Began)), rerun.StartOver)
	return true
}
